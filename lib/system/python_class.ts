/** The types of `python`, which declares a class in a Python file as an actor class. */

import type { ActorProxy, SpawnedProxy } from "../actor/classes/proxy.ts";
import type { ClassOptions } from "../actor/classes/remote_class.ts";
import type { RemoteResolveOptions, RemoteSpawnOptions } from "./remote.ts";

/**
 * The options of a Python class, which apply to all its actors.
 *
 * @category Python
 */
export interface PythonOptions extends Omit<ClassOptions, "module"> {
  /**
   * The interpreter: its path, or a command that ends with one, such as `["uv", "run", "python"]`.
   *
   * A command must pass file descriptor 3 on to Python, as `uv run` does.
   *
   * @default the first of `PULSING_PYTHON`, `VIRTUAL_ENV`, a `.venv` in the folder of the file or
   * above it, and `python3`
   */
  readonly python?: string | readonly string[] | undefined;
  /**
   * Whether a parameter that is annotated with an `Enum`, `UUID`, date, time, dataclass or
   * pydantic model gets an instance of that class. A value that does not fit fails its call with
   * `"not-decodable"`.
   *
   * For a method or `__init__`, the caller passes:
   *
   * - for an `Enum`, the value of a member, and for a `UUID`, a string;
   * - for a `date`, `datetime` or `time`, an ISO string, or for the first two a `Date`, read in
   *   UTC;
   * - for a dataclass, an object, whose fields are converted by these rules;
   * - for a pydantic 2 model, what its `model_validate` accepts. From pydantic 2.11 on, the names
   *   of fields work as well as their aliases.
   *
   * These annotations, and `float`, also work inside `list`, `Sequence`, `dict`, `Mapping` and
   * `X | None`. Any other annotation is ignored, such as a tuple, another union, or a name that the
   * module does not define at run time. A decorator must use `functools.wraps`, and keep the
   * positions of the arguments.
   *
   * @default false
   */
  readonly convert?: boolean | undefined;
}

/**
 * The options of `spawn` for a Python class. Its process starts on the node that spawns it.
 *
 * @category Python
 */
export interface PythonSpawnOptions<A extends readonly unknown[]>
  extends Omit<RemoteSpawnOptions<A>, "placement"> {
  /** Environment variables of the process, in addition to those of the node. */
  readonly env?: Readonly<Record<string, string>>;
}

/**
 * A Python class whose instances are actors.
 *
 * It also works in `ref.asType` and as `cls` of `resolve`.
 *
 * @typeParam T Its methods. They are not checked against the file.
 * @typeParam A The arguments of `__init__`.
 * @category Python
 */
export interface PythonClass<T, A extends readonly unknown[]> {
  /**
   * Starts a Python process with one actor of the class.
   *
   * @param options Arguments, name, environment variables, restart policy and system.
   * @returns Resolves once the import, `__init__` and `on_start` have run. With a restart policy it
   * also resolves when one of the last two fails.
   * @throws {PulsingRuntimeError} Kind `"spawn-failed"`: the interpreter is missing or too old, or
   * the class cannot be imported. The message says what to do.
   * @throws {PulsingActorError} `__init__` or `on_start` raised an exception.
   */
  spawn(
    ...options: [] extends A ? [options?: PythonSpawnOptions<A>]
      : [options: PythonSpawnOptions<A> & { readonly args: Readonly<A> }]
  ): Promise<SpawnedProxy<T>>;
  /**
   * Finds an actor of the class by name. This node needs neither Python nor the file.
   *
   * @param name A name or path; without `/` it means `actors/<name>`.
   * @param options The node to look on, how long to wait for the name, and the system.
   */
  resolve(name: string, options?: RemoteResolveOptions): Promise<ActorProxy<T>>;
}

/** What `python` was called with. */
export interface PythonDeclaration {
  readonly file: string | URL;
  readonly className: string;
  readonly options: PythonOptions;
}
