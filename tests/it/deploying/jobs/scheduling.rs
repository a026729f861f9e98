//! When deployed jobs run: pauses, runs on demand, shares, loops, and all that can go wrong with a schedule at once.

use gossamer_tests::tool;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;

use super::{BOB, HOST, Mesh, nomad, three_days};

#[test]
fn a_pause_survives_a_restart_and_only_a_run_on_demand_passes_it() {
    let Some(mesh) = Mesh::new(&[], "") else { return };
    let deploy = |start: &str, end: &str| {
        let mut job = three_days();
        job["schedule"] = json!({ "start_date": start, "end_date": end, "interval": "@daily" });
        mesh.project(&[("load", job, "echo $GOSSAMER_RUN | tee -a $TOP/ran")]);
        mesh.sh("gossamer job deploy demo");
    };
    let mut jobs = mesh.plugin("jobs", "one", "");
    deploy("2021-05-25", "2021-05-25");
    mesh.runs_when("any(.ended_at)");
    for verb in ["pause", "resume", "trigger"] {
        mesh.refuses(&format!("{BOB} gossamer job {verb} load"), &["lacks the right `deploy`"]);
        mesh.refuses(&format!("gossamer job {verb} laod"), &["the job laod not found"]);
    }
    assert_eq!(mesh.sh("gossamer job pause load --output json | jq .jobs[].paused"), "true");
    deploy("2021-05-24", "2021-05-26");
    jobs.kill();
    let _jobs = mesh.plugin("jobs", "one", "");
    mesh.runs_when("length == 2 and .[0].reason == \"its job is paused\"");
    let on_demand = mesh.sh("gossamer job trigger load --follow");
    mesh.sh("gossamer job resume load");
    mesh.runs_when("length == 4 and all(.state == \"success\")");
    assert_eq!(
        mesh.sh("xargs <ran"),
        format!("load.20210525T000000Z {on_demand} load.20210524T000000Z load.20210526T000000Z")
    );
}

#[test]
fn a_loop_is_held_and_a_job_that_hangs_leaves_room_for_the_others() {
    let Some(mesh) = Mesh::new(&[], "") else { return };
    let again = "curl -fsS -u bob:a-long-password -X PUT -H 'Content-Type: application/vnd.oci.image.manifest.v1+json' \
                 -d @$TOP/manifest.json 127.0.0.1:5000/v2/team/loop/manifests/$GOSSAMER_TAG-x";
    mesh.project(&[
        ("hang", json!({ "on": { "repositories": "team/app" } }), "exec sleep 600"),
        ("label", json!({ "on": { "repositories": "team/loop" } }), again),
    ]);
    let _jobs = mesh.plugin("jobs", "one", "");
    mesh.sh("gossamer job deploy demo");
    mesh.sh(&mesh.push("team/app", 10));
    mesh.runs_when(
        "length == 10 and .[5].state == \"running\" and (.[6].reason | test(\"GOSSAMER_JOBS_PARALLEL\"))",
    );
    mesh.sh(&mesh.push("team/loop", 1));
    // Each wait is bounded, and a slow machine needs several.
    for count in [15, 18, 20] {
        mesh.runs_when(&format!("length >= {count}"));
    }
    mesh.site.until(HOST, "gossamer job status | grep 'is held as part of a loop'");
    let held = mesh.runs_when("length == 21 and .[-1].state == \"waiting\"").len();
    mesh.sh("gossamer job resume label");
    mesh.runs_when(&format!("length > {held}"));

    mesh.sh("rm -r demo");
    mesh.project(&[("bill", three_days(), "true")]);
    mesh.sh("gossamer job deploy demo --project later");
    mesh.site.until(
        HOST,
        "[ $(gossamer job runs --project later --state success --output json | jq length) = 3 ]",
    );
}

#[test]
fn after_an_outage_a_slot_waits_for_the_pushes_that_its_upstream_has_missed() {
    let Some(mesh) = Mesh::new(&[], "") else { return };
    let report = json!({ "schedule": { "start_date": "2021-05-25", "interval": "@every 1s" }, "dependencies": [{ "job": "ingest" }] });
    let ingest = json!({ "on": { "repositories": "team/*" } });
    mesh.project(&[("ingest", ingest, "[ $GOSSAMER_REPOSITORY = team/good ]"), ("report", report, "true")]);
    let mut jobs = mesh.plugin("jobs", "one", "");
    mesh.sh("gossamer job deploy demo");
    mesh.sh(&mesh.push("team/good", 1));
    mesh.runs_when("any(.job == \"report\" and .state == \"success\")");
    jobs.kill();
    mesh.sh(&mesh.push("team/bad", 1));
    let later = format!("map(select(.scheduled_at > \"{}\"))", mesh.sh("date -u +%FT%TZ; sleep 1"));
    let _jobs = mesh.plugin("jobs", "one", "");
    mesh.runs_when(&format!("{later} | .[0].state == \"upstream_failed\""));
}

#[derive(Clone, Copy, Debug)]
enum Trouble {
    Edit,
    ClockBehind,
    Forgetting,
    Restart,
}

/// Deploys an hourly load with a hook, and a report of it. Each load waits for a file that is named like its window.
fn deploy_hourly(mesh: &Mesh, minute: u8, catch_up: bool) {
    let job = |script: &str, key: &str, value| {
        let window = json!({ "size": "1h", "offset": "0", "truncate_to": "h" });
        json!({
            "schedule": { "start_date": "2021-05-25", "interval": format!("{minute} * * * *") },
            "behavior": { "catch_up": catch_up },
            "task": { "name": "shell", "config": { "SCRIPT": script }, "window": window },
            key: [value],
        })
    };
    let load = "echo load $DEND >>$TOP/steps; until [ -e $TOP/$DEND ]; do sleep 0.1; done; echo loaded $DEND >>$TOP/steps";
    mesh.project(&[
        ("load", job(load, "hooks", json!({ "name": "clear" })), ""),
        ("report", job("echo report $DEND >>$TOP/steps", "dependencies", json!({ "job": "demo/load" })), ""),
    ]);
    let clear = format!("echo clear $DEND >>{}", mesh.site.path("steps").display());
    let hook = json!({ "name": "clear", "plugintype": "hook", "hooktype": "pre", "manifest": { "command": ["sh", "-c", clear] } });
    mesh.site.write("demo/optimus-plugin-clear.yaml", hook.to_string());
    mesh.sh("sed -i 's/\"command\"/\"driver\":\"raw_exec\",&/' demo/optimus-plugin-*.yaml; gossamer job deploy demo");
}

#[test]
fn each_window_runs_once_and_in_order_through_edits_clock_jumps_restarts_and_a_provider_that_forgets() {
    let Some([(_, library), ..]) = tool::clock("") else { return };
    let Some(mesh) = Mesh::new(&["nomad", "unshare"], "") else { return };
    let seed = std::env::var("GOSSAMER_SEED").map_or(1, |text| text.parse().unwrap());
    let mut random = rand::rngs::StdRng::seed_from_u64(seed);
    let _nomad = nomad::start(&mesh.site);
    // The plugin's clock is always ahead, as its certificate is not valid earlier, and half an hour past the hour.
    let first: i64 = mesh.sh("echo $(($(date +%s) / 3600 + 2))").parse().unwrap();
    let set_clock =
        |hour: i64| mesh.sh(&format!("echo +$(({hour} * 3600 + 1800 - $(date +%s))) >new; mv new clock"));
    let settings = format!(
        "{} GOSSAMER_JOBS_PROVIDER=nomad GOSSAMER_JOBS_ADDRESS={} LD_PRELOAD={library} \
         FAKETIME_TIMESTAMP_FILE=$PWD/clock FAKETIME_CACHE_DURATION=1 FAKETIME_DONT_FAKE_MONOTONIC=1",
        nomad::TOKEN,
        mesh.site.net.address(HOST)
    );
    set_clock(first);
    let mut jobs = mesh.plugin("jobs", "one", &settings);
    deploy_hourly(&mesh, 0, false);
    let mut expected = String::new();
    for hour in first..first + 3 {
        let end = mesh.sh(&format!("date -u -d @{} +%FT%TZ", hour * 3600));
        set_clock(hour);
        mesh.site.until(HOST, &format!("grep 'load {end}' steps"));
        let mut troubles = [Trouble::Edit, Trouble::ClockBehind, Trouble::Restart];
        troubles.shuffle(&mut random);
        // Before the first window there are skipped slots, which a clock that is behind would run.
        let possible =
            troubles.into_iter().filter(|trouble| hour > first || !matches!(trouble, Trouble::ClockBehind));
        for trouble in [Trouble::Forgetting].into_iter().chain(possible) {
            match trouble {
                Trouble::Edit => deploy_hourly(&mesh, random.random_range(0..25), true),
                Trouble::ClockBehind => {
                    set_clock(hour - 1);
                    mesh.site.until(HOST, "gossamer job status | grep 'ran before its time'");
                }
                Trouble::Forgetting => {
                    mesh.site.until(
                        HOST,
                        "nomad system gc; nomad job status >known; grep -q shell known && ! grep clear known",
                    );
                }
                Trouble::Restart => {
                    jobs.kill();
                    jobs = mesh.plugin("jobs", "one", &settings);
                    mesh.runs_when("any(.state == \"running\" and .attempts > 1)");
                }
            }
        }
        set_clock(hour);
        mesh.sh(&format!("touch {end}"));
        mesh.runs_when(&format!("map(select(.state == \"success\")) | length >= {}", 2 * (hour - first + 1)));
        expected.extend(["clear", "load", "loaded", "report"].map(|step| format!("{step} {end}\n")));
        assert_eq!(mesh.site.read("steps"), expected, "seed {seed}: {troubles:?}");
    }
}
