//! `gossamer migrate`: moves a registry to other storage, and shows the progress.

use std::path::Path;
use std::time::Duration;

use gossamer_server::Settings;
use indicatif::HumanBytes;

use super::stages;
use crate::cli::{Migrate, Output};
use crate::exit::{Class, Failure};
use crate::{logging, print};

pub(super) async fn run(options: Migrate, output: Output) -> anyhow::Result<()> {
    logging::start("warn");
    let Migrate { from, to } = options;
    let source = Settings::read(&from)?;
    let target = Settings::read(&to)?;
    let moved = source.relocate(&target, stages::show()).await;
    let moved = moved.map_err(|error| {
        let failure = Failure::new(Class::Failed, "the registry was not moved").advise(error.advice());
        anyhow::Error::new(error).context(failure)
    })?;
    match output {
        Output::Json => print::json(&moved),
        Output::Text => {
            let pause = Duration::from_millis(moved.pause_ms);
            println!("The registry is now in {}.", moved.place);
            println!(
                "Copied {} blobs ({}) and compared {} rows; the newest event is {}. Pushes were paused for {:.1} s.",
                moved.blobs,
                HumanBytes(moved.bytes),
                moved.rows,
                moved.head,
                pause.as_secs_f64(),
            );
            for digest in &moved.damaged {
                println!("{digest} was already damaged: push it again.");
            }
            println!("{}", next(&from, &to));
            Ok(())
        }
    }
}

fn next(from: &Path, to: &Path) -> String {
    format!(
        "Start cores with {}, then stop those with {}. Until then, the old ones serve pulls and refuse pushes.",
        to.display(),
        from.display()
    )
}
