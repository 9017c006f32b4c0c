// A list of entries in a file. In production, pass the same three functions on top of node:fs.
export interface Files {
  readText(path: string): Promise<string | undefined>;
  append(path: string, text: string): Promise<void>;
  sync(path: string): Promise<void>;
}

/** Entries must be flat objects: a line that a crash has torn is known by its missing brace. */
export class Journal<Entry extends object> {
  readonly #files: Files;
  readonly #path: string;

  constructor(files: Files, path: string) {
    this.#files = files;
    this.#path = path;
  }

  async add(entry: Entry): Promise<void> {
    await this.#files.append(this.#path, `\n${JSON.stringify(entry)}`);
    await this.#files.sync(this.#path);
  }

  async entries(): Promise<Entry[]> {
    const lines = (await this.#files.readText(this.#path) ?? "").split("\n");
    return lines.filter((line) => line.endsWith("}")).map((line) => JSON.parse(line));
  }
}
