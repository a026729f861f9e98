// What the OpenAPI description leaves open: how a plugin presents itself, and what plugins answer.
// These are written by hand, after docs/reference/plugin-api.md and docs/reference/formats.md.

import type { ContentRepository, KeepRule } from "./openapi.d.ts";

/** The core's description of a repository, with its plugin's presentation. */
export type Repository = Omit<ContentRepository, "presentation"> & { presentation: Presentation | null };

/** Enough to call a repository's plugin. */
export type Named = { repository: string; plugin?: string | null };

/** The rule `gossamer_presentation`, which the core has checked. */
export interface Presentation {
  label: string;
  shows: "files" | "packages" | "nothing";
  commands: Command[];
  actions: Actions;
  /** A plugin that declares none may have any. */
  verbs?: string[];
  /** Whether the plugin has the call `last-sync`. */
  sync: boolean;
}

export interface Command {
  title: string;
  step: "login" | "setup" | "use" | "publish";
  text: string;
  note?: string;
  /** With it, the text is lines of this file. */
  file?: string;
}

export interface Actions {
  delete_repository: string | null;
  delete_version: string | null;
  delete_file: string | null;
  promote: "repository" | "version" | "file" | null;
  snapshot: boolean;
  /** How the names of the parts end that have an upstream's files. */
  fetched: string | null;
}

/** The `settings` of `GET /settings`, as far as a repository's page shows them. */
export interface Settings {
  upstream?: string | null;
  refresh_seconds?: number | null;
  minimum_age_seconds?: number | null;
  includes?: string[];
  upload_to?: string | null;
  reserved?: string[];
}

/** The answer of `GET /retention` and `PUT /retention`. */
export interface Retention {
  keep?: KeepRule;
  keep_versions?: number;
  deleted?: string[];
  warning?: string | null;
}

/** The answer of `POST /promote` and `POST /snapshot`. */
export interface Copied {
  copied: number;
  present?: number;
  warning?: string | null;
}

/** The `sync_status` of `GET /last-sync`. Only a mirror has `syncing`. */
export interface SyncStatus {
  syncing?: boolean;
  start_time?: string | null;
  end_time?: string | null;
  success_time?: string | null;
  error_time?: string | null;
  sync_error?: string | null;
  synced_files?: number | null;
  total_files?: number | null;
  skipped?: string[];
  skipped_count?: number;
  partly_published?: boolean;
  state?: "up" | "failing" | "offline";
  withdrawn?: string[];
}

/** One of the `versions` of `GET /versions`. */
export interface FormatVersion {
  name: string;
  bytes: number;
  count: number;
  is_fetched: boolean;
  tags?: string[];
  published?: string | null;
  /** Why the version should not be used. */
  mark?: { word: string; reason: string } | null;
}

/** The `about` of `GET /about`. */
export interface About {
  summary: Summary;
  readme?: { tokens: ReadmeToken[]; is_cut: boolean } | null;
}

export interface Summary {
  description: string;
  license: string;
  links: [title: string, url: string][];
  keywords: string[];
  dependencies: [kind: string, names: string[]][];
}

/** A start tag, an end tag or a text. */
export interface ReadmeToken {
  open?: [name: string, attributes: ReadmeAttributes];
  close?: string;
  text?: string;
}

export type ReadmeAttributes = { href?: string; src?: string; alt?: string; start?: string };
