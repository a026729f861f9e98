//! When deployed jobs run: pauses, runs on demand, shares, loops, and all that can go wrong with a schedule at once.

use gossamer_tests::site::Site;
use gossamer_tests::tool;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;

use super::{BOB, HOST, mesh, nomad, plugin, project, push, runs_when, three_days};
use crate::deploying::findings::until_found;

#[test]
fn a_pause_survives_a_restart_and_only_a_run_on_demand_passes_it() {
    let Some((site, _core)) = mesh(&[], "") else { return };
    let deploy = |start: &str, end: &str| {
        let mut job = three_days();
        job["schedule"] = json!({ "start_date": start, "end_date": end, "interval": "@daily" });
        project(&site, &[("load", job, "echo $GOSSAMER_RUN | tee -a $TOP/ran")]);
        site.sh("gossamer job deploy demo");
    };
    let mut jobs = plugin(&site, "jobs", "one", "");
    deploy("2021-05-25", "2021-05-25");
    runs_when(&site, "any(.ended_at)");
    for verb in ["pause", "resume", "trigger"] {
        site.refuses(&format!("{BOB} gossamer job {verb} load"), "lacks the right `deploy`");
        site.refuses(&format!("gossamer job {verb} laod"), "the job laod not found");
    }
    assert_eq!(site.sh("gossamer job pause load --output json | jq .jobs[].paused"), "true");
    deploy("2021-05-24", "2021-05-26");
    jobs.kill();
    let _jobs = plugin(&site, "jobs", "one", "");
    runs_when(&site, "length == 2 and .[0].reason == \"its job is paused\"");
    let on_demand = site.sh("gossamer job trigger load --follow");
    site.sh("gossamer job resume load");
    runs_when(&site, "length == 4 and all(.state == \"success\")");
    assert_eq!(
        site.sh("xargs <ran"),
        format!("load.20210525T000000Z {on_demand} load.20210524T000000Z load.20210526T000000Z")
    );
}

#[test]
fn a_loop_is_held_and_a_job_that_hangs_leaves_room_for_the_others() {
    let Some((site, _core)) = mesh(&[], "") else { return };
    let again = "curl -fsS -u bob:a-long-password -X PUT -H 'Content-Type: application/vnd.oci.image.manifest.v1+json' \
                 -d @$TOP/manifest.json 127.0.0.1:5000/v2/team/loop/manifests/$GOSSAMER_TAG-x";
    project(
        &site,
        &[
            ("hang", json!({ "on": { "repositories": "team/app" } }), "exec sleep 600"),
            ("label", json!({ "on": { "repositories": "team/loop" } }), again),
        ],
    );
    let _jobs = plugin(&site, "jobs", "one", "");
    site.sh("gossamer job deploy demo");
    site.sh(&push(&site, "team/app", 10));
    runs_when(
        &site,
        "length == 10 and .[5].state == \"running\" and (.[6].reason | test(\"GOSSAMER_JOBS_PARALLEL\"))",
    );
    site.sh(&push(&site, "team/loop", 1));
    // Each wait is bounded, and a slow machine needs several.
    for count in [15, 18, 20] {
        runs_when(&site, &format!("length >= {count}"));
    }
    site.eventually("gossamer job status | grep 'is held as part of a loop'");
    until_found(&site, "project-stopped", "is held as part of a loop");
    let held = runs_when(&site, "length == 21 and .[-1].state == \"waiting\"").len();
    site.sh("gossamer job resume label");
    runs_when(&site, &format!("length > {held}"));

    site.sh("rm -r demo");
    project(&site, &[("bill", three_days(), "true")]);
    site.sh("gossamer job deploy demo --project later");
    site.eventually("[ $(gossamer job runs --project later --state success --output json | jq length) = 3 ]");
}

#[test]
fn after_an_outage_a_slot_waits_for_the_pushes_that_its_upstream_has_missed() {
    let Some((site, _core)) = mesh(&[], "") else { return };
    let report = json!({ "schedule": { "start_date": "2021-05-25", "interval": "@every 1s" }, "dependencies": [{ "job": "ingest" }] });
    let ingest = json!({ "on": { "repositories": "team/*" } });
    project(&site, &[("ingest", ingest, "[ $GOSSAMER_REPOSITORY = team/good ]"), ("report", report, "true")]);
    let mut jobs = plugin(&site, "jobs", "one", "");
    site.sh("gossamer job deploy demo");
    site.sh(&push(&site, "team/good", 1));
    runs_when(&site, "any(.job == \"report\" and .state == \"success\")");
    jobs.kill();
    site.sh(&push(&site, "team/bad", 1));
    let later = format!("map(select(.scheduled_at > \"{}\"))", site.sh("date -u +%FT%TZ; sleep 1"));
    let _jobs = plugin(&site, "jobs", "one", "");
    // A slot that a slow machine reaches only after the next one is due is cancelled, whatever its upstream has done.
    let decided = "map(select(.state != \"cancelled\"))";
    runs_when(&site, &format!("{later} | {decided} | .[0].state == \"upstream_failed\""));
}

#[derive(Clone, Copy, Debug)]
enum Trouble {
    Edit,
    ClockBehind,
    Forgetting,
    Restart,
}

/// Deploys an hourly load with a hook, and a report of it. Each load waits for a file that is named like its window.
fn deploy_hourly(site: &Site, minute: u8, catch_up: bool) {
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
    project(
        site,
        &[
            ("load", job(load, "hooks", json!({ "name": "clear" })), ""),
            (
                "report",
                job("echo report $DEND >>$TOP/steps", "dependencies", json!({ "job": "demo/load" })),
                "",
            ),
        ],
    );
    let clear = format!("echo clear $DEND >>{}", site.path("steps").display());
    let hook = json!({ "name": "clear", "plugintype": "hook", "hooktype": "pre", "manifest": { "command": ["sh", "-c", clear] } });
    site.write("demo/optimus-plugin-clear.yaml", hook.to_string());
    site.sh("sed -i 's/\"command\"/\"driver\":\"raw_exec\",&/' demo/optimus-plugin-*.yaml; gossamer job deploy demo");
}

#[test]
fn each_window_runs_once_and_in_order_through_edits_clock_jumps_restarts_and_a_provider_that_forgets() {
    let Some([(_, library), ..]) = tool::clock("") else { return };
    let Some((site, _core)) = mesh(&["nomad", "unshare"], "") else { return };
    let seed = std::env::var("GOSSAMER_SEED").map_or(1, |text| text.parse().unwrap());
    let mut random = rand::rngs::StdRng::seed_from_u64(seed);
    let _nomad = nomad::start(&site);
    // The plugin's clock is always ahead, as its certificate is not valid earlier, and half an hour past the hour.
    let first: i64 = site.sh("echo $(($(date +%s) / 3600 + 2))").parse().unwrap();
    let set_clock =
        |hour: i64| site.sh(&format!("echo +$(({hour} * 3600 + 1800 - $(date +%s))) >new; mv new clock"));
    let settings = format!(
        "{} GOSSAMER_JOBS_PROVIDER=nomad GOSSAMER_JOBS_ADDRESS={} LD_PRELOAD={library} \
         FAKETIME_TIMESTAMP_FILE=$PWD/clock FAKETIME_CACHE_DURATION=1 FAKETIME_DONT_FAKE_MONOTONIC=1",
        nomad::TOKEN,
        site.net.address(HOST)
    );
    set_clock(first);
    let mut jobs = plugin(&site, "jobs", "one", &settings);
    deploy_hourly(&site, 0, false);
    let mut expected = String::new();
    for hour in first..first + 3 {
        let end = site.sh(&format!("date -u -d @{} +%FT%TZ", hour * 3600));
        set_clock(hour);
        site.eventually(&format!("grep 'load {end}' steps"));
        let mut troubles = [Trouble::Edit, Trouble::ClockBehind, Trouble::Restart];
        troubles.shuffle(&mut random);
        // Before the first window there are skipped slots, which a clock that is behind would run.
        let possible =
            troubles.into_iter().filter(|trouble| hour > first || !matches!(trouble, Trouble::ClockBehind));
        for trouble in [Trouble::Forgetting].into_iter().chain(possible) {
            match trouble {
                Trouble::Edit => deploy_hourly(&site, random.random_range(0..25), true),
                Trouble::ClockBehind => {
                    set_clock(hour - 1);
                    site.eventually("gossamer job status | grep 'ran before its time'");
                    until_found(&site, "runs-early", "ran before its time");
                }
                Trouble::Forgetting => {
                    site.eventually(
                        "nomad system gc; nomad job status >known; grep -q shell known && ! grep clear known",
                    );
                }
                Trouble::Restart => {
                    jobs.kill();
                    jobs = plugin(&site, "jobs", "one", &settings);
                    runs_when(&site, "any(.state == \"running\" and .attempts > 1)");
                }
            }
        }
        set_clock(hour);
        site.sh(&format!("touch {end}"));
        runs_when(
            &site,
            &format!("map(select(.state == \"success\")) | length >= {}", 2 * (hour - first + 1)),
        );
        expected.extend(["clear", "load", "loaded", "report"].map(|step| format!("{step} {end}\n")));
        assert_eq!(site.read("steps"), expected, "seed {seed}: {troubles:?}");
    }
}
