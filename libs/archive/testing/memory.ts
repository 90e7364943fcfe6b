import type { Archive } from '../port.ts';

export class MemoryArchive implements Archive {
  readonly where = 'the archive in memory';
  readonly stored = new Map<string, Buffer>();

  async put(name: string, bytes: Uint8Array): Promise<void> {
    this.stored.set(name, Buffer.from(bytes));
  }

  async get(name: string): Promise<Buffer | null> {
    return this.stored.get(name) ?? null;
  }

  async files(folder: string): Promise<string[]> {
    const inside = [...this.stored.keys()].filter((name) => name.startsWith(`${folder}/`));
    return inside.map((name) => name.slice(folder.length + 1)).sort();
  }

  async folders(): Promise<string[]> {
    return [...new Set([...this.stored.keys()].flatMap((name) => name.split('/').slice(0, -1)))].sort();
  }

  async remove(name: string): Promise<void> {
    this.stored.delete(name);
  }

  async close(): Promise<void> {}
}
