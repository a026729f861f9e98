//! What can be typed after `gossamer job` and `gossamer admin`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
pub(crate) enum Job {
    /// Create a job for an installed task plugin: answer its questions here, or give the answers with options.
    Create(JobCreate),
    /// Check a job: its specification, its plugins, the order of its hooks, and which jobs must run before.
    Check {
        /// The job's directory, or its `job.yaml`.
        job: PathBuf,
    },
    /// Run a job once on this machine: the hooks before its task, the task, the hooks after it. Exits with 7 if one fails.
    Run(JobRun),
    /// List the installed task and hook plugins, and what is wrong with any.
    Plugins,
    /// Push a project to the jobs plugin, which runs its jobs from then on. An invalid one is refused whole.
    Deploy {
        /// A directory of the project.
        #[arg(default_value = ".")]
        directory: PathBuf,
        /// Name to deploy it under. Default: the one in `optimus.yaml`.
        #[arg(long)]
        project: Option<String>,
    },
    #[command(flatten)]
    Deployed(Deployed),
}

#[derive(Debug, Subcommand)]
pub(crate) enum Deployed {
    /// Show the deployed jobs, when each runs next, and what keeps any from running.
    Status(InProject),
    /// List the runs of deployed jobs, the newest first.
    Runs {
        /// Only the runs of this job.
        job: Option<String>,
        /// Only the runs in this state. Skipped slots count as cancelled.
        #[arg(long, value_parser = ["waiting", "running", "success", "failed", "upstream_failed", "cancelled"])]
        state: Option<String>,
        /// Only the runs of this replay or sweep.
        #[arg(long, value_name = "ID")]
        of: Option<String>,
        /// Only the runs whose upstream has been replayed since they began.
        #[arg(long)]
        stale: bool,
        /// Maximum number of runs to list.
        #[arg(long, default_value_t = 50)]
        limit: usize,
        /// List all runs.
        #[arg(long, conflicts_with = "limit")]
        all: bool,
        #[command(flatten)]
        project: InProject,
    },
    /// Print the output of a run. Its steps, attempts, times and exit codes go to standard error.
    Logs {
        /// The ID of a run, or the name of a job for its newest run.
        run: String,
        /// Follow the output until the run has ended, and exit with 7 unless it has succeeded.
        #[arg(long, short)]
        follow: bool,
        /// Print a result from before a replay: 1 is the last one, 2 the one before it.
        #[arg(long, value_name = "NUMBER", conflicts_with = "follow")]
        earlier: Option<usize>,
        #[command(flatten)]
        project: InProject,
    },
    /// Repeat runs, with the project as it is deployed now. Runs that were skipped because these had failed follow.
    Replay {
        /// The ID of a run, or with --from the name of a job.
        run: String,
        /// Time of the first scheduled run or push to repeat, such as 2021-05-25 or 2021-05-25T02:00:00Z.
        #[arg(long, value_name = "TIME")]
        from: Option<String>,
        /// Time of the last run or push to repeat. A date includes its whole day. Default: now.
        #[arg(long, value_name = "TIME", requires = "from")]
        to: Option<String>,
        /// Also repeat the runs that depend on these. Without it, they are marked as stale.
        #[arg(long)]
        downstream: bool,
        /// Only list the runs.
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        project: InProject,
    },
    /// Run a job that pushes start for each artifact that is already stored.
    Sweep {
        /// The name of a job.
        job: String,
        /// Show the progress until the end, also of a sweep that has begun, and exit with 7 unless all runs succeed.
        #[arg(long, short)]
        follow: bool,
        #[command(flatten)]
        project: InProject,
    },
    /// Run a deployed job now, outside its schedule, even if it is paused.
    Trigger {
        /// The name of a job.
        job: String,
        /// Print the run's output until it ends, and exit with 7 unless it succeeds.
        #[arg(long, short)]
        follow: bool,
        #[command(flatten)]
        project: InProject,
    },
    /// Start no more runs of a job until it is resumed. Those that have begun go on.
    Pause {
        /// The name of a job.
        job: String,
        #[command(flatten)]
        project: InProject,
    },
    /// Resume a job that was paused, or that was held because it is part of a loop.
    Resume {
        /// The name of a job.
        job: String,
        #[command(flatten)]
        project: InProject,
    },
    /// End a run that is waiting or running, or a whole replay or sweep.
    Cancel {
        /// The ID of a run, replay or sweep.
        run: String,
        #[command(flatten)]
        project: InProject,
    },
    /// Stop a deployed project, and delete it with all its runs and logs.
    Delete {
        /// Name of the deployed project.
        #[arg(long)]
        project: String,
        /// Do not ask.
        #[arg(long, short)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct InProject {
    /// Name of the deployed project. Default: that of the project around the working directory, or the only one.
    #[arg(long)]
    pub project: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct JobCreate {
    /// Hook that the job gets. May be repeated.
    #[arg(long = "hook", value_name = "HOOK")]
    pub hooks: Vec<String>,
    /// Answer to a question: `name`, `owner`, `task`, `start_date`, `interval`, `window`, or `PLUGIN.QUESTION`. May be
    /// repeated.
    #[arg(long = "answer", value_name = "QUESTION=VALUE")]
    pub answers: Vec<String>,
    /// File with answers (JSON): `{"name": "…", "task": "neo", "neo": {"Start": "{{.DSTART}}"}}`.
    #[arg(long = "answers", value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// Have the job run every slot since its start date, and those that it misses later.
    #[arg(long)]
    pub catch_up: bool,
    /// Directory in which the job gets a directory of its own.
    #[arg(long, default_value = ".")]
    pub directory: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct JobRun {
    /// The job's directory, its `job.yaml`, or the name of a job of the project in this directory.
    pub job: PathBuf,
    /// Time for which the job is scheduled, such as 2021-05-25T02:00:00Z. Default: when it was last due.
    #[arg(long, value_name = "TIME")]
    pub scheduled_at: Option<String>,
    /// Project of the job. Default: the one in `optimus.yaml`.
    #[arg(long)]
    pub project: Option<String>,
    /// How to run a task or hook, as a manifest: with limits, or as a program instead of a container. May be repeated.
    #[arg(long = "manifest", value_name = "NAME=FILE")]
    pub manifests: Vec<String>,
    /// File with additional drivers and the sources of secrets (TOML); `config/drivers.toml` documents every key.
    #[arg(long, env = "GOSSAMER_DRIVERS")]
    pub drivers: Option<PathBuf>,
    /// Working directory with the logs, kept afterwards. Default: a temporary one.
    #[arg(long)]
    pub directory: Option<PathBuf>,
    /// Address at which the job's programs can ask for their context while it runs.
    #[arg(long, default_value = "127.0.0.1:0")]
    pub listen: SocketAddr,
}

/// Commands for the images of tasks. They have Optimus's names and options, so that images need not change.
#[derive(Debug, Subcommand)]
pub(crate) enum Admin {
    /// Build what a task or hook needs.
    #[command(subcommand)]
    Build(AdminBuild),
}

#[derive(Debug, Subcommand)]
pub(crate) enum AdminBuild {
    /// Write the variables and files of a scheduled task or hook to `in/` in the output directory.
    Instance(BuildInstance),
}

#[derive(Debug, Args)]
pub(crate) struct BuildInstance {
    /// Name of the job.
    pub job: String,
    /// Project of the job.
    #[arg(long)]
    pub project: String,
    /// Directory to write to.
    #[arg(long)]
    pub output_dir: PathBuf,
    /// `task` or `hook`.
    #[arg(long = "type")]
    pub kind: String,
    /// Name of the task or hook.
    #[arg(long)]
    pub name: String,
    /// Time for which the job is scheduled, such as 2021-05-25T02:00:00Z.
    #[arg(long)]
    pub scheduled_at: String,
    /// Host and port to ask.
    #[arg(long)]
    pub host: String,
}
