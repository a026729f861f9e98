//! Replays that keep what was there, and the end of a project.

use serde_json::json;

use super::{BOB, CURL, mesh, plugin, project, runs_when, three_days};
use crate::manual::{blocks, lines};

#[test]
fn a_replay_keeps_earlier_results_marks_dependents_and_is_cancelled_as_a_whole() {
    let Some((site, _core)) = mesh(&[], "") else { return };
    let mut after = three_days();
    after["dependencies"] = json!([{ "job": "raw" }]);
    project(&site, &[("raw", three_days(), "cat $TOP/source"), ("sum", after, "cat $TOP/source")]);
    let mut jobs = plugin(&site, "jobs", "one", "");
    assert!(
        site.sh("echo old >source; gossamer job deploy demo 2>&1").contains("the schedules start 6 runs now")
    );
    let before = runs_when(&site, "length == 6 and all(.state == \"success\")");

    let all = "gossamer job replay raw --from 2021-05-25 --downstream";
    assert!(site.sh(&format!("echo newer >source; {all} --dry-run 2>&1")).contains("would queue 6 runs"));
    assert_eq!(runs_when(&site, "true"), before);
    site.sh("gossamer job pause raw");
    let id = site.sh(&format!("{all} --output json | jq -r '.[0].batch'"));
    jobs.kill();
    let _jobs = plugin(&site, "jobs", "one", "");
    runs_when(&site, "all(.state == \"waiting\")");
    assert_eq!(site.sh("gossamer job logs raw"), "old");
    site.sh(&format!("gossamer job cancel {id}; gossamer job resume raw"));
    assert_eq!(runs_when(&site, "true"), before);

    let run = "raw.20210526T000000Z";
    assert!(
        site.sh(&format!("gossamer job replay {run} 2>&1"))
            .contains("leaves 1 run stale: sum.20210526T000000Z")
    );
    assert_eq!(
        site.sh(&format!("gossamer job logs {run} -f; gossamer job logs {run} --earlier 1")),
        "newer\nold"
    );
    assert!(site.sh("gossamer job status").contains("1 stale, the oldest is sum.20210526T000000Z"));
    site.sh(&format!("gossamer job replay {run} --downstream"));
    assert_eq!(
        site.sh("gossamer job logs sum.20210526T000000Z -f; gossamer job runs --stale --output json"),
        "newer\n[]"
    );
    site.refuses(&format!("gossamer job logs {run} --earlier 3"), "it has 2");
}

#[test]
fn the_page_on_scheduling_replays_a_week() {
    let Some((site, _core)) = mesh(&[], "") else { return };
    let schedule = json!({ "start_date": "2026-03-01", "end_date": "2026-03-02", "interval": "0 2 * * *" });
    let job = json!({ "schedule": schedule, "behavior": { "catch_up": true } });
    project(&site, &[("load", job, "cat $TOP/source")]);
    let _jobs = plugin(&site, "jobs", "one", "");
    site.sh("echo old >source; gossamer job deploy demo");
    runs_when(&site, "length == 2 and all(.state == \"success\")");

    let [block] = blocks("jobs/scheduling");
    let [dry_run, replay, earlier] = lines(&block);
    assert!(site.sh(&format!("echo newer >source; {dry_run} 2>&1")).contains("would queue 2 runs"));
    site.sh(replay);
    assert_eq!(site.sh("gossamer job logs load.20260301T020000Z --follow"), "newer");
    assert_eq!(site.sh(earlier), "old");
}

#[test]
fn a_deleted_project_leaves_nothing_and_can_be_deployed_again() {
    let Some((site, _core)) = mesh(&[], "") else { return };
    project(&site, &[("long", three_days(), "echo begun; exec sleep 600")]);
    let _jobs = plugin(&site, "jobs", "one", "");
    let delete = "gossamer job delete --project demo";
    site.sh("GOSSAMER_TOKEN_FILE=admin.token gossamer user create eve --password-file password");
    for _ in 0..2 {
        assert!(site.sh("gossamer job deploy demo 2>&1").contains("the schedules start 3 runs now"));
        site.eventually("gossamer job logs long.20210525T000000Z | grep begun");
        site.refuses(delete, "--yes");
        site.refuses(&format!("{delete} --yes"), "lacks the right `delete`");
        site.refuses(&format!("{BOB} {delete} --yes"), "lacks the right `deploy`");
        site.refuses(
            "GOSSAMER_TOKEN=eve:a-long-password gossamer job pause long --project demo",
            "lacks the right `deploy`",
        );
        site.sh(&format!("GOSSAMER_TOKEN_FILE=admin.token {delete} --yes"));
        site.refuses("gossamer job status --project demo", "not found");
        assert_eq!(site.sh(&format!("{CURL} 127.0.0.1:5000/v2/_catalog | jq -c .repositories")), "[]");
    }
}
