/**
 * The option `storage` of a system: where its entities, workflows and queues store their data by
 * default.
 *
 * @module
 */

/**
 * The option `storage` as an object, for settings that its text cannot express.
 *
 * @category Systems
 */
export interface StorageOptions {
  /** The backend. It may be left out beside a `storagePath`, which selects `"sqlite"`. */
  readonly backend?: "memory" | "sqlite" | "nats" | "postgres";
  /** The folder of `"sqlite"`. Without it, entities and queues each use their default folder. */
  readonly storagePath?: string;
  /** The options of `"nats"` or `"postgres"`, as an entity takes them. */
  readonly backendOptions?: Readonly<Record<string, unknown>>;
}

/** Returns settings that can travel: they have these options, apart from their functions. */
export function withPlainOptions<S extends Pick<StorageOptions, "backendOptions">>(
  settings: S,
  options: StorageOptions["backendOptions"] = settings.backendOptions,
): S {
  if (options === undefined) return settings;
  const plain = Object.entries(options).filter(([, value]) => typeof value !== "function");
  return { ...settings, backendOptions: Object.fromEntries(plain) };
}
