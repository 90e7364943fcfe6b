// The command as `buildServices` has bundled it, which starts in half the time of its sources.
const { main } = await import(new URL('../../../../dist/apps/cli/app.js', import.meta.url).href);
process.exit(await main(process.argv.slice(2)));
