//! Adding a package to a large RPM repository compared with createrepo_c and Beskar, and pip and dnf compared with nginx.
//!
//! Started by `run` in this folder. Prints tables, and a JSON document as the last line.

mod beskar;
mod clients;
mod dnf;
mod pypi;

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use futures::stream::{self, StreamExt as _};
use gossamer_tests::beskar::Beskar;
use gossamer_tests::mesh::{Programs, TestMesh};
use gossamer_tests::rpms::Rpm;
use gossamer_tests::tool;
use gossamer_tests::usage::{Usage, of_children};
use serde_json::{Value, json};

const PROGRAMS: Programs = Programs {
    gossamer: env!("CARGO_BIN_EXE_gossamer-under-test"),
    guest: env!("CARGO_BIN_EXE_guest-plugin"),
};

/// Sizes of the measured repositories, limited by `PLUGINS_PACKAGES`.
const SIZES: [usize; 4] = [10, 100, 1_000, 10_000];

/// Packages that are added to each repository, one by one.
const ADDED: usize = 10;

/// Clients that fill a repository.
const PUSHERS: usize = 16;

/// The columns of the table.
const MEASURED: [&str; 3] = ["gossamer", "createrepo_c", "beskar"];

const REPO: &str = "/artifacts/yum/bench/repo";

/// The cost of adding one package.
struct Cost {
    wall: Duration,
    cpu: Duration,
}

#[tokio::main]
async fn main() {
    let yum = yum().await;
    let pypi = pypi::measure().await;
    let dnf = dnf::measure().await;
    println!("{}", json!({ "yum": yum, "pypi": pypi, "dnf": dnf }));
}

async fn yum() -> Value {
    let largest = std::env::var("PLUGINS_PACKAGES").ok().and_then(|text| text.parse().ok()).unwrap_or(10_000);
    let mut mesh = TestMesh::start(PROGRAMS).await.plugin("yum").await;
    let beskar = Beskar::start(&mesh.path("beskar"), "yum").await;
    let directory = mesh.path("createrepo");
    fs::create_dir_all(&directory).unwrap();
    let (mut present, mut rows) = (0, Vec::new());
    println!("Time to add a package to a repository until clients find it; means of {ADDED}\n");
    let heads = MEASURED.map(|name| format!("{:>18}{:>10}", format!("{name} ms"), "CPU ms"));
    println!("{:>9}{}", "packages", heads.concat());
    for size in SIZES.into_iter().filter(|size| *size <= largest) {
        fill(&mesh, &directory, present..size).await;
        let costs = [
            Some(ours(&mut mesh, size).await),
            createrepo(&directory, size),
            match &beskar {
                Some(beskar) => beskar::measure(beskar, present..size).await,
                None => None,
            },
        ];
        present = size + ADDED;
        let mut row = json!({ "packages": size });
        print!("{size:>9}");
        for (name, cost) in MEASURED.into_iter().zip(costs) {
            let Some(Cost { wall, cpu }) = cost else {
                print!("{:>18}{:>10}", "-", "-");
                continue;
            };
            let [wall, cpu] = [wall, cpu].map(|time| time.as_secs_f64() * 1000.0 / ADDED as f64);
            print!("{wall:>18.1}{cpu:>10.1}");
            row[name] = json!({ "ms": wall, "cpu_ms": cpu });
        }
        let (began, target) = (Instant::now(), format!("yum/promoted-{size}"));
        tool::run(mesh.command().args(["repo", "promote", REPO.trim_end_matches("/repo"), &target]));
        row["promotion_ms"] = json!(began.elapsed().as_millis());
        println!("   promoting all: {} ms", row["promotion_ms"]);
        rows.push(row);
    }
    println!();
    Value::Array(rows)
}

fn package(number: usize) -> Rpm {
    Rpm::new(&format!("package-{number}"), "1.0")
}

/// Pushes packages concurrently, and copies them to `directory` for createrepo_c.
async fn fill(mesh: &TestMesh, directory: &Path, numbers: std::ops::Range<usize>) {
    let pushes = stream::iter(numbers).map(async |number| {
        let rpm = package(number);
        fs::write(directory.join(rpm.file()), &rpm.content).unwrap();
        mesh.put(&format!("{REPO}/{}", rpm.file()), rpm.content).await;
    });
    pushes.buffer_unordered(PUSHERS).collect::<Vec<()>>().await;
}

/// A PUT is answered once clients find the package.
async fn ours(mesh: &mut TestMesh, size: usize) -> Cost {
    let packages: Vec<_> = (size..size + ADDED).map(package).collect();
    let processes = [mesh.core().id(), mesh.process("yum-1").id()];
    let before = processes.map(Usage::of);
    let began = Instant::now();
    for rpm in packages {
        mesh.put(&format!("{REPO}/{}", rpm.file()), rpm.content).await;
    }
    let wall = began.elapsed();
    let used =
        processes.into_iter().zip(&before).map(|(process, before)| Usage::of(process).cpu_since(before));
    Cost { wall, cpu: used.sum() }
}

fn createrepo(directory: &Path, size: usize) -> Option<Cost> {
    let createrepo = tool::find("createrepo_c")?;
    let update = || {
        let mut command = Command::new(&createrepo);
        tool::run(command.args(["--update", "--quiet", "--no-database"]).arg(directory));
    };
    update();
    let mut cost = Cost { wall: Duration::ZERO, cpu: Duration::ZERO };
    for number in size..size + ADDED {
        let rpm = package(number);
        fs::write(directory.join(rpm.file()), &rpm.content).unwrap();
        let (began, before) = (Instant::now(), of_children());
        update();
        cost.wall += began.elapsed();
        cost.cpu += of_children() - before;
    }
    Some(cost)
}
