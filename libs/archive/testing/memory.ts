import { type Archive, ColdFile } from '../port.ts';

export class MemoryArchive implements Archive {
  readonly where = 'the archive in memory';
  readonly stored = new Map<string, Buffer>();
  /** The names of the files that are in cold storage. */
  readonly cold = new Set<string>();

  async put(name: string, bytes: Uint8Array): Promise<void> {
    this.stored.set(name, Buffer.from(bytes));
    this.cold.delete(name);
  }

  async create(name: string, bytes: Uint8Array): Promise<boolean> {
    if (this.stored.has(name)) return false;
    await this.put(name, bytes);
    return true;
  }

  async unfinished(): Promise<string[]> {
    return [];
  }

  async tail(name: string, length: number): Promise<Buffer | null> {
    return (await this.get(name))?.subarray(-length) ?? null;
  }

  async get(name: string): Promise<Buffer | null> {
    if (this.stored.has(name) && this.cold.has(name)) throw new ColdFile(name, this.where);
    return this.stored.get(name) ?? null;
  }

  async files(folder: string): Promise<string[]> {
    if (folder === '.') return [...this.stored.keys()].filter((name) => !name.includes('/')).sort();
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
