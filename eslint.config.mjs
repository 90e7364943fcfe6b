import nx from '@nx/eslint-plugin';
import tseslint from 'typescript-eslint';

// Which kind of package may import which: docs/architecture.md, "Packages".
const may = (sourceTag, ...onlyDependOnLibsWithTags) => ({ sourceTag, onlyDependOnLibsWithTags });

export default tseslint.config(
  { ignores: ['**/dist', '**/coverage', '**/node_modules', '.nx', 'data', '**/*.cjs'] },
  ...tseslint.configs.recommended,
  {
    files: ['**/*.{ts,tsx}'],
    plugins: { '@nx': nx },
    rules: {
      '@nx/enforce-module-boundaries': [
        'error',
        {
          enforceBuildableLibDependency: false,
          // The services answer the published OpenAPI documents, and the command prints the version of the root package.
          allow: [String.raw`^(\.\./)+docs/protocol/\w+\.openapi\.json$`, '../../../package.json'],
          depConstraints: [
            may('type:kernel'),
            may('type:wire', 'type:kernel'),
            may('type:client', 'type:kernel', 'type:wire'),
            // Tests of drivers and adapters start real servers; tools/tidy keeps that to spec files, and drivers to adapters.
            may('type:driver', 'type:kernel', 'type:servers'),
            may('type:port', 'type:kernel', 'type:wire', 'type:port', 'type:driver', 'type:servers'),
            may('type:flow', 'type:kernel', 'type:wire', 'type:port'),
            may('type:servers'),
            may('type:kit', 'type:kernel'),
            may('type:stores', 'type:kernel', 'type:wire', 'type:port', 'type:kit'),
            may(
              'type:app',
              'type:kernel',
              'type:wire',
              'type:port',
              'type:flow',
              'type:kit',
              'type:stores',
              'type:client',
            ),
            may(
              'type:tool',
              'type:kernel',
              'type:wire',
              'type:port',
              'type:flow',
              'type:kit',
              'type:stores',
              'type:client',
              'type:servers',
              'type:tool',
            ),
          ],
        },
      ],
      '@typescript-eslint/no-unused-vars': ['error', { argsIgnorePattern: '^_', varsIgnorePattern: '^_' }],
      '@typescript-eslint/consistent-type-imports': 'off',
    },
  },
);
