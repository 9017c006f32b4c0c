/**
 * Which release of this package another node runs, and the error for a feature that it lacks.
 *
 * Since 0.7.0, each member announces its version as `release` in its `NodeRecord`. For earlier
 * nodes, {@link SIGNS} infers the release from what else they announce. It does so also for the host
 * of a workflow, which is known by its metadata alone.
 *
 * Two cases need neither. A node that lacks a method answers `"method-not-found"`, and the owner of
 * a queue's bucket names its features; see `FEATURE_FIELDS` in `bucket_client.ts`.
 *
 * @module
 */

import type { NodeId } from "./address.ts";
import { type PulsingErrorOptions, PulsingRuntimeError } from "./errors.ts";
import { isBefore } from "./version.ts";

/** A release that can be told by its {@link SIGNS}. */
export type Release = "0.2.0" | "0.3.0" | "0.4.0" | "0.5.0" | "0.6.0" | "0.7.0";

/** A release that can be told from the record of a member. Add each new release here. */
export type MemberRelease = "0.5.0" | "0.7.0";

/** What a member of the cluster announces in its record. */
export interface MemberSigns {
  /** How many worker threads it may have. */
  readonly cores?: number | undefined;
  /** Its version of this package. */
  readonly release?: string | undefined;
}

/** What the host of an entity class announces in its metadata. */
export interface HostSigns {
  /** The highest format of records that it can read. */
  readonly format: number;
  /** The version of its class. */
  readonly version: number;
  /** The highest version of a record that it can read. */
  readonly latestVersion: number;
  /** The highest format of journals that it can read, if it hosts a workflow. */
  readonly journalFormat: number;
  /** The read-only methods of its class, or as many as fit into the metadata. */
  readonly readOnly: readonly string[];
}

/** For each release, what only that release and later ones announce. Each line names who does. */
const SIGNS: Readonly<Record<Release, (signs: Partial<MemberSigns & HostSigns>) => boolean>> = {
  "0.2.0": ({ format = 1 }) => format >= 2, // the host of any class
  "0.3.0": ({ version = 0, latestVersion = 0 }) => latestVersion > version, // of a workflow
  "0.4.0": ({ journalFormat = 1 }) => journalFormat >= 2, // of a workflow
  "0.5.0": ({ journalFormat = 1, readOnly = [], cores }) =>
    journalFormat >= 3 || // of a workflow
    readOnly.includes("fileUrls") || // of a chat
    cores !== undefined, // a member
  "0.6.0": ({ journalFormat = 1 }) => journalFormat >= 4, // of a workflow
  "0.7.0": ({ journalFormat = 1 }) => journalFormat >= 5, // of a workflow
};

/**
 * Whether a member runs this release or a later one. An older node drops `release` from the records
 * that it passes on, so a new member can count as old until a newer node has told of it.
 */
export function hasRelease(member: MemberSigns, release: MemberRelease): boolean;
/**
 * Whether a host runs this release or a later one. Ask only a host that {@link SIGNS} names for the
 * release: that of a plain entity class, for example, has no sign after 0.2.0.
 */
export function hasRelease(host: HostSigns, release: Release): boolean;
export function hasRelease(
  signs: Partial<MemberSigns & HostSigns>,
  release: Release,
): boolean {
  if (signs.release !== undefined) return !isBefore(signs.release, release);
  return SIGNS[release](signs);
}

/** What is known of a refusal, besides its release. */
export interface ReleaseFacts extends Pick<PulsingErrorOptions, "actor" | "cause"> {
  /** The nodes that lack the release, if they are known. */
  readonly nodeIds?: readonly NodeId[];
  /** What else helps. It follows "or", as in `"use --storage"`. */
  readonly alternative?: string;
}

/**
 * Makes the error, of the kind `"unsupported"`, for a feature that some node is too old for.
 *
 * @param action Completes "Cannot …".
 */
export function needsRelease(
  release: Release,
  action: string,
  { nodeIds = [], alternative, ...options }: ReleaseFacts = {},
): PulsingRuntimeError {
  const [nodeId] = nodeIds;
  const nodes = nodeId === undefined ? "the older nodes" : `node ${nodeIds.join(", ")}`;
  const remedy = `upgrade ${nodes}${alternative === undefined ? "" : `, or ${alternative}`}`;
  return new PulsingRuntimeError(
    `Cannot ${action}: that needs version ${release} of this package, ${remedy}`,
    { ...options, kind: "unsupported", ...nodeId !== undefined && { nodeId } },
  );
}
