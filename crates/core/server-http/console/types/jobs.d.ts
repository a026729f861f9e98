// The answers of the jobs plugin, as far as the console reads them. The OpenAPI description does not cover plugins, so
// this file follows `types.rs`, `record.rs` and `progress.rs` of crates/plugins/jobs/src by hand. Times are in RFC 3339.

/** The answer to `GET /artifacts/jobs/PROJECT`. */
export interface ProjectStatus {
  /** The principal whose rights limit the jobs that pushes start. */
  deployer: string | null;
  /** What became of the last push. It was accepted if there are no problems. */
  last: { problems: ProjectProblem[] } | null;
  /** Why nothing starts at the moment. */
  problem: string | null;
  /** When pushes were last missed, because the event log had been trimmed. */
  missed_pushes_at: string | null;
  jobs: Job[];
}

export interface ProjectProblem {
  /** Empty if the problem concerns the whole project. */
  file: string;
  line: number;
  reason: string;
}

export interface Job {
  name: string;
  interval: string | null;
  /** The first slot without a run. */
  next: string | null;
  /** The repositories whose pushes start the job. */
  on: string[];
  upstream: string[];
  paused: boolean;
  /** The newest run that does not wait. */
  last_run: Run | null;
  failed: number;
  overdue: number;
  // The plugin may be older than the core, and then lacks the following.
  /** A sentence about each channel that keeps failing. */
  undelivered?: string[];
  /** The number of successful runs whose upstream has been replayed since. */
  stale?: number;
  sweep?: Sweep | null;
}

/** How far the last sweep of a job has come. */
export interface Sweep {
  id: string;
  state: RunState;
  started_at: string;
  /** The number of artifacts so far. */
  found: number;
  /** Whether all artifacts have been found. */
  is_listed: boolean;
  ended: number;
  unsuccessful: number;
}

/** The answer to `GET /artifacts/jobs/PROJECT/runs`, the newest first. */
export interface Runs {
  runs: Run[];
  /** The `after` of the next page. */
  next: string | null;
}

export type RunState = "waiting" | "running" | "success" | "failed" | "upstream_failed" | "cancelled";

/** The answer to `GET /artifacts/jobs/PROJECT/runs/ID`. */
export interface Run {
  id: string;
  /** The slot, or the time of the push. */
  scheduled_at: string;
  push: Push | null;
  state: RunState;
  /** Why the run waits or has not succeeded. */
  reason: string | null;
  attempts: number;
  replays: number;
  started_at: string | null;
  ended_at: string | null;
  steps?: FinishedStep[];
  marks?: Mark[];
  /** The results before the run was replayed, the newest first. */
  earlier?: Run[];
  /** The run upstream that was replayed after this one had begun. */
  stale_after?: string;
  /** The slot did not run. Its state is `cancelled`. */
  is_skipped?: boolean;
  /** A sweep has found the run's artifact in the registry. */
  is_swept?: boolean;
  /** A slot is withdrawn if it was skipped, or if the schedule was edited before it began. */
  scheduling?: { is_withdrawn: boolean };
}

export interface Push {
  repository: string;
  digest: string;
  tag: string | null;
}

export interface FinishedStep {
  kind: "task" | "hook";
  name: string;
  outcome: "succeeded" | "failed" | "skipped";
  /** How often the step ran. */
  runs: number;
  exit: Exit | null;
  /** Why the step has failed, if its exit does not say it all. */
  error: string | null;
}

export interface Exit {
  /** `unseen` if the machine was restarted, or the task's executor was killed. */
  ended: { code: number } | { signal: number } | "unseen";
  oom_killed: boolean;
  timed_out: boolean;
}

/** A place in a run's output at which a step begins or ends. */
export interface Mark {
  /** The bytes of output before it. */
  offset: number;
  at: string;
  text: string;
}
