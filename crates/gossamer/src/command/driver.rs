//! `gossamer driver`: lists, creates, tests and runs drivers.

mod new;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::Context as _;
use gossamer_drivers::conformance::{self, Outcome, Subject};
use gossamer_drivers::nomad::Nomad;
use gossamer_drivers::{Config, Drivers, build_steps, exec, nomad};
use serde_json::json;

use crate::cli::{Driver, Output};
use crate::exit::{Class, Failure};
use crate::print;

pub(super) async fn run(command: Driver, output: Output) -> anyhow::Result<ExitCode> {
    match command {
        Driver::List { drivers } => list(drivers.as_deref(), output).await,
        Driver::New { name, directory } => new::write(&name, directory, output),
        Driver::Test { program, config } => test(program, &config, output).await,
        Driver::Run { name } => anyhow::bail!("{name} needs a process of its own"),
    }
}

/// Runs a bundled driver in this process until it exits.
pub(super) fn serve(name: &str) -> anyhow::Result<ExitCode> {
    if name == "build-steps" {
        return Ok(build_steps::plugin().main());
    }
    let unknown = Failure::new(Class::NotFound, format!("there is no bundled driver called {name:?}"));
    Err(unknown.advise("Bundled drivers: build-steps.").into())
}

/// This program, as the executor of the tasks that drivers start.
pub(super) fn executor() -> anyhow::Result<exec::Config> {
    let executor = std::env::current_exe().context("cannot find this program's own file")?;
    Ok(exec::Config { executor, arguments: vec!["executor".into()] })
}

/// The drivers in `file`, and those that are always available.
pub(super) async fn open(file: Option<&Path>) -> anyhow::Result<(Config, Drivers)> {
    let config = read(file)?;
    let drivers = usable(Drivers::open_on_demand(&config, executor()?).await);
    Ok((config, drivers))
}

fn usable((drivers, failures): (Drivers, Vec<impl Into<anyhow::Error>>)) -> Drivers {
    for failure in failures {
        eprintln!("gossamer: skipping a driver: {:#}", failure.into());
    }
    drivers
}

pub(super) fn read(file: Option<&Path>) -> anyhow::Result<Config> {
    let Some(file) = file else { return Ok(Config::default()) };
    let text = gossamer_disk::text::read(file).with_context(|| format!("cannot read {}", file.display()))?;
    toml::from_str(&text).with_context(|| format!("cannot parse {}", file.display()))
}

async fn list(file: Option<&Path>, output: Output) -> anyhow::Result<ExitCode> {
    let drivers = usable(Drivers::open(&read(file)?, executor()?).await);
    let known = drivers.all().map(|driver| (driver.name().to_owned(), driver.fingerprint().borrow().clone()));
    match output {
        Output::Json => {
            let known = known.map(|(name, fingerprint)| json!({ "name": name, "fingerprint": fingerprint }));
            print::json(&known.collect::<Vec<_>>())?;
        }
        Output::Text => {
            let attributes = |fingerprint: &gossamer_drivers::Fingerprint| {
                let pairs = fingerprint.attributes.iter().map(|(name, value)| format!("{name}={value}"));
                pairs.collect::<Vec<_>>().join(" ")
            };
            let row = |(name, known): (String, gossamer_drivers::Fingerprint)| {
                let health = format!("{:?}", known.health).to_lowercase();
                let attributes = attributes(&known);
                [name, health, known.description, attributes]
            };
            print::table(["NAME", "HEALTH", "", "ATTRIBUTES"], &known.map(row).collect::<Vec<_>>());
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Starts the plugin again for each test case, as after a restart of the program that uses it.
struct Plugin(nomad::Config, exec::Config);

#[async_trait::async_trait]
impl Subject for Plugin {
    async fn driver(&self) -> Result<Arc<dyn gossamer_drivers::Driver>, gossamer_drivers::Error> {
        let driver = Nomad::new(self.0.clone(), self.1.clone()).await;
        Ok(Arc::new(driver.map_err(gossamer_drivers::Error::failed("start the driver"))?))
    }
}

async fn test(program: PathBuf, config: &str, output: Output) -> anyhow::Result<ExitCode> {
    let config = serde_json::from_str(config).context("--config is not a JSON object")?;
    let directory = std::env::temp_dir().join(format!("gossamer-driver-{}", std::process::id()));
    std::fs::create_dir_all(&directory).with_context(|| format!("cannot create {}", directory.display()))?;
    let reports = conformance::run(&Plugin(nomad::Config { program, config }, executor()?), &directory).await;
    let _ = std::fs::remove_dir_all(&directory);
    let failed = reports.iter().filter(|report| report.outcome != Outcome::Passed).count();
    match output {
        Output::Json => print::json(&reports)?,
        Output::Text => {
            reports.iter().for_each(|report| println!("{report}"));
            println!("{} of {} tests passed", reports.len() - failed, reports.len());
        }
    }
    Ok(if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
