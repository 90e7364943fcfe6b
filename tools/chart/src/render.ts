import { spawn } from 'node:child_process';
import { once } from 'node:events';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import yaml from 'yaml';

export const kubernetesFolder = path.join(import.meta.dirname, '../../../docker/kubernetes');

export const PRESETS = ['dev', 'postgres', 'aws'] as const;

/** An object of Kubernetes, as far as all kinds are alike. */
export interface KubernetesObject {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: {
    readonly name: string;
    readonly labels?: Readonly<Record<string, string>>;
    readonly annotations?: Readonly<Record<string, string>>;
  };
  // Each kind has its own, which tests look into.
  // oxlint-disable-next-line typescript/no-explicit-any
  readonly spec?: any;
  readonly data?: Readonly<Record<string, string>>;
}

/** What `helm template` prints for these values, or for a values file's text. Rejects with Helm's refusal. */
export async function renderText(helm: string, values: object | string, release = 'tidemark'): Promise<string> {
  const child = spawn(helm, ['template', release, path.join(kubernetesFolder, 'chart'), '--values', '-']);
  child.stdin.end(typeof values === 'string' ? values : JSON.stringify(values));
  const [output, errors, [code]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')]);
  if (code !== 0) throw new Error(errors);
  return output;
}

const rendered = new Map<string, Promise<readonly KubernetesObject[]>>();

/** The objects for these values. Helm is asked once for the same ones. */
export function render(helm: string, values: object): Promise<readonly KubernetesObject[]> {
  const key = JSON.stringify(values);
  const objects = rendered.get(key) ?? renderText(helm, values).then(objectsOf);
  rendered.set(key, objects);
  return objects;
}

export function objectsOf(manifests: string): KubernetesObject[] {
  const documents = yaml.parseAllDocuments(manifests).map((document) => document.toJSON() as KubernetesObject | null);
  return documents.filter((object) => object !== null);
}
