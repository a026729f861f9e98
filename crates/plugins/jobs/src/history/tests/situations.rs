//! Edits, wrong clocks, missing upstream runs, limits and pauses, one at a time.

use super::*;

/// `more` has further lines of its file.
pub(super) fn windowed(
    name: &str,
    interval: &str,
    size: &str,
    more: &str,
    upstream: &[&str],
) -> (String, Job) {
    let truncate_to = if ["1h", "6h"].contains(&size) { "h" } else { "d" };
    let yaml = format!(
        "version: 1\nname: {name}\nowner: team\nschedule: {{start_date: '2021-05-25', interval: '{interval}'}}\n\
         task: {{name: t, window: {{size: {size}, offset: '0', truncate_to: {truncate_to}}}}}\n{more}"
    );
    let spec = Spec::read(&[&yaml], [], &Project::unnamed()).unwrap().value;
    (name.to_owned(), Job { spec, upstream: upstream.iter().map(|name| (*name).to_owned()).collect() })
}

pub(super) const CATCH_UP: &str = "behavior: {catch_up: true}";

pub(super) fn hour(hours: i64) -> OffsetDateTime {
    START + Duration::hours(hours)
}

/// The hours since the start of the slots that run by then.
pub(super) fn ran(history: &mut History, jobs: &Jobs, hours: i64) -> Vec<i64> {
    settle(history, jobs, hour(hours), |_| false)
        .iter()
        .map(|run| (run.scheduled_at - START).whole_hours())
        .collect()
}

pub(super) fn states(history: &History, job: &str) -> String {
    history.of_job(job).map(|run| run.state.to_string().remove(0)).collect()
}

pub(super) fn record_due(history: &mut History, jobs: &Jobs, now: OffsetDateTime) {
    while let Some(run) = jobs.values().find_map(|job| history.due(&job.spec, now)) {
        history.insert(run);
    }
}

/// Does what a text advises.
fn replay_as_told(history: &mut History, jobs: &Jobs, text: &str, now: OffsetDateTime) {
    let words: Vec<_> = text.split('`').nth(1).unwrap().split(' ').collect();
    let time = |text| OffsetDateTime::parse(text, &super::super::Rfc3339).unwrap();
    let runs = history.replay(&jobs[words[3]].spec, (time(words[5]), time(words[7])), now).unwrap();
    runs.into_iter().for_each(|run| history.insert(run));
    history
        .unblocked(jobs, &[words[3].to_owned()].into(), now)
        .into_iter()
        .for_each(|run| history.insert(run));
}

#[test]
fn another_time_of_day_neither_repeats_a_window_nor_skips_one() {
    for behavior in ["", CATCH_UP] {
        let at = |interval| Jobs::from([windowed("load", interval, "24h", behavior, &[])]);
        let mut history = History::default();
        assert_eq!(ran(&mut history, &at("0 2 * * *"), 2), [2]);
        assert!(ran(&mut history, &at("0 5 * * *"), 25).is_empty());
        assert_eq!(ran(&mut history, &at("0 1 * * *"), 27), [25]);
        let replayed = history.replay(&at("0 1 * * *")["load"].spec, (START, hour(27)), hour(27)).unwrap();
        assert_eq!(ids(&replayed), ["load.20210525T020000Z", "load.20210526T010000Z"]);
    }
}

#[test]
fn a_job_that_is_due_many_times_in_one_window_goes_on_after_an_edit() {
    let at = |interval| Jobs::from([windowed("load", interval, "24h", CATCH_UP, &[])]);
    let mut history = History::default();
    assert_eq!(ran(&mut history, &at("@daily"), 0), [0]);
    assert_eq!(ran(&mut history, &at("@hourly"), 2), [1, 2]);
}

#[test]
fn an_edit_withdraws_the_queued_slots_and_tells_of_time_that_is_left_out() {
    let hourly = Jobs::from([windowed("load", "@hourly", "1h", CATCH_UP, &[])]);
    let daily = Jobs::from([windowed("load", "0 2 * * *", "24h", CATCH_UP, &[])]);
    let mut history = History::default();
    record_due(&mut history, &hourly, hour(30));
    assert_eq!(ran(&mut history, &daily, 30), [2, 26]);
    assert_eq!(history.left_out(&daily["load"].spec, &daily["load"].spec), None);
    let warning = history.left_out(&daily["load"].spec, &hourly["load"].spec).unwrap();
    assert!(warning.contains("from 2021-05-26T00:00:00Z to 2021-05-26T02:00:00Z"), "{warning}");
}

#[test]
fn turning_on_catch_up_with_an_edit_brings_back_no_skipped_slot() {
    let mut history = History::default();
    record_due(&mut history, &Jobs::from([windowed("load", "0 2 * * *", "24h", "", &[])]), hour(50));
    assert_eq!(
        ran(&mut history, &Jobs::from([windowed("load", "0 3 * * *", "24h", CATCH_UP, &[])]), 75),
        [50, 75]
    );
}

#[test]
fn an_earlier_start_adds_only_the_slots_before_the_old_one() {
    let mut jobs = Jobs::from([windowed("load", "@daily", "24h", CATCH_UP, &[])]);
    let mut history = History::default();
    ran(&mut history, &jobs, 24);
    jobs.get_mut("load").unwrap().spec.job.schedule.start_date = hour(-48).date();
    history
        .backfill(&jobs["load"].spec, START, hour(24))
        .unwrap()
        .into_iter()
        .for_each(|run| history.insert(run));
    assert_eq!(ran(&mut history, &jobs, 24), [-48, -24]);
    assert_eq!(history.backfill(&jobs["load"].spec, START, hour(24)), Some(Vec::new()));
}

#[test]
fn after_a_clock_was_ahead_the_skipped_slots_run_and_the_early_one_is_named() {
    let jobs = Jobs::from([windowed("load", "@hourly", "1h", "", &[])]);
    let mut history = History::default();
    let clock = [0, 1, 4, 1, 2, 0, 3];
    assert_eq!(clock.map(|hours| ran(&mut history, &jobs, hours)).concat(), [0, 1, 4, 2, 3]);
    let problem = history.clock_problem(&jobs, hour(3) + Duration::SECOND).unwrap();
    replay_as_told(&mut history, &jobs, &problem, hour(3));
    assert_eq!(history.clock_problem(&jobs, hour(3)), None);
    assert_eq!([3, 4, 5].map(|hours| ran(&mut history, &jobs, hours)), [vec![], vec![4], vec![5]]);
}

#[test]
fn a_clock_that_is_behind_repeats_no_slot_whose_record_has_expired() {
    let jobs = Jobs::from([windowed("load", "@hourly", "1h", CATCH_UP, &[])]);
    let mut history = History::default();
    settle(&mut history, &jobs, hour(9), |_| false).iter().take(5).for_each(|run| history.remove(run));
    assert!(ran(&mut history, &jobs, 2).is_empty());
}

#[test]
fn a_slot_that_the_upstream_has_skipped_holds_back_its_window_until_it_is_replayed() {
    for (interval, size) in [("@daily", "24h"), ("@hourly", "1h")] {
        let jobs = Jobs::from([
            windowed("load", interval, size, "", &[]),
            windowed("sum", "0 2 * * *", "24h", CATCH_UP, &["load"]),
        ]);
        let mut history = History::default();
        ran(&mut history, &jobs, 26);
        ran(&mut history, &jobs, 74);
        assert_eq!(states(&history, "sum"), if size == "1h" { "uuuu" } else { "usus" });

        let mut other = History::default();
        other.foreign.insert("raw/load".to_owned(), history.of_job("load").cloned().collect());
        ran(&mut other, &Jobs::from([windowed("sum", "0 2 * * *", "24h", CATCH_UP, &["raw/load"])]), 74);
        assert_eq!(states(&other, "sum"), states(&history, "sum"));

        let reasons: Vec<_> = history.of_job("sum").filter_map(|run| run.reason.clone()).collect();
        reasons.iter().for_each(|reason| replay_as_told(&mut history, &jobs, reason, hour(74)));
        ran(&mut history, &jobs, 74);
        assert_eq!(states(&history, "sum"), "ssss", "{reasons:?}");
    }
}

#[test]
fn skipped_slots_do_no_harm_if_a_later_run_has_their_window() {
    let jobs = Jobs::from([
        windowed("load", "@hourly", "24h", "", &[]),
        windowed("sum", "@hourly", "24h", CATCH_UP, &["load"]),
    ]);
    let mut history = History::default();
    ran(&mut history, &jobs, 1);
    ran(&mut history, &jobs, 4);
    assert_eq!(states(&history, "sum"), "sssss");
}

#[test]
fn nothing_succeeds_before_the_start_of_its_upstream() {
    let mut jobs = Jobs::from([
        windowed("load", "@daily", "24h", CATCH_UP, &[]),
        windowed("sum", "@daily", "24h", CATCH_UP, &["load"]),
    ]);
    jobs.get_mut("load").unwrap().spec.job.schedule.start_date = hour(48).date();
    let mut history = History::default();
    assert!(ran(&mut history, &jobs, 24).is_empty());
    ran(&mut history, &jobs, 48);
    assert_eq!(states(&history, "sum"), "uus");
}

#[test]
fn a_failed_day_holds_back_each_week_that_has_it() {
    let jobs = Jobs::from([
        windowed("load", "0 1 * * *", "24h", CATCH_UP, &[]),
        windowed("week", "0 2 * * *", "168h", CATCH_UP, &["load"]),
        windowed("day", "0 2 * * *", "24h", CATCH_UP, &["load"]),
    ]);
    let mut history = History::default();
    settle(&mut history, &jobs, hour(9 * 24 + 2), |run| run.id == "load.20210526T010000Z");
    assert_eq!(states(&history, "week"), "suuuuuuuss");
    assert_eq!(states(&history, "day"), "sussssssss");
}

pub(super) fn shifted((name, mut job): (String, Job), offset: &str) -> (String, Job) {
    job.spec.job.window.offset = offset.parse().unwrap();
    (name, job)
}

#[test]
fn a_report_waits_for_a_load_of_its_window_that_is_due_later() {
    let load = windowed("load", "0 5 * * *", "24h", CATCH_UP, &[]);
    let jobs = Jobs::from([load, windowed("sum", "0 3 * * *", "24h", CATCH_UP, &["load"])]);
    let mut history = History::default();
    assert_eq!(ran(&mut history, &jobs, 28), [5, 3]);
    let mut other = History::default();
    other.foreign.insert("raw/load".to_owned(), history.of_job("load").cloned().collect());
    assert_eq!(
        ran(&mut other, &Jobs::from([windowed("sum", "0 3 * * *", "24h", CATCH_UP, &["raw/load"])]), 28),
        [3]
    );
    assert_eq!(ran(&mut history, &jobs, 29), [29, 27]);
    let warning =
        |job: &str, upstream: &str| super::super::late_upstream(&jobs[job].spec, &jobs[upstream].spec, START);
    assert!(warning("sum", "load").is_some() && warning("load", "sum").is_none());
}

#[test]
fn a_failure_holds_back_the_windows_that_overlap_its_own_whatever_their_offset() {
    let jobs = Jobs::from([
        windowed("load", "0 */6 * * *", "6h", CATCH_UP, &[]),
        shifted(windowed("today", "30 */6 * * *", "24h", CATCH_UP, &["load"]), "24h"),
        shifted(windowed("earlier", "0 13-20 * * *", "1h", CATCH_UP, &["load"]), "-12h"),
    ]);
    let mut history = History::default();
    settle(&mut history, &jobs, hour(25), |run| run.id == "load.20210525T060000Z");
    assert_eq!((states(&history, "today"), states(&history, "earlier")), ("suuus".into(), "uuuuuuss".into()));
}

#[test]
fn time_that_an_edit_of_the_upstream_leaves_out_holds_back_its_readers() {
    for fails in [false, true] {
        let with = |interval, size| {
            Jobs::from([
                windowed("load", interval, size, CATCH_UP, &[]),
                windowed("sum", "0 2 * * *", "24h", CATCH_UP, &["load"]),
            ])
        };
        let mut history = History::default();
        settle(&mut history, &with("0 2 * * *", "24h"), hour(26), |run| {
            fails && run.id == "load.20210526T020000Z"
        });
        let jobs = with("@hourly", "1h");
        ran(&mut history, &jobs, 50);
        assert_eq!(states(&history, "sum"), if fails { "suu" } else { "ssu" });
        if fails {
            // This makes up for the failed day, and not for the hours that the edit has left out.
            replay_as_told(
                &mut history,
                &jobs,
                &super::super::replay_command("load", hour(26), hour(26)),
                hour(50),
            );
            ran(&mut history, &jobs, 50);
            assert_eq!(states(&history, "sum"), "ssu");
        }
        let reason = history.of_job("sum").find_map(|run| run.reason.clone()).unwrap();
        replay_as_told(&mut history, &jobs, &reason, hour(50));
        ran(&mut history, &jobs, 50);
        assert_eq!(states(&history, "sum"), "sss", "{reason}");
    }
}

#[test]
fn a_long_history_hides_no_time_that_an_edit_leaves_out() {
    for days in [2, 14] {
        let with = |load| Jobs::from([load, windowed("sum", "0 13 * * *", "24h", CATCH_UP, &["load"])]);
        let mut history = History::default();
        ran(
            &mut history,
            &with(shifted(windowed("load", "@hourly", "1h", CATCH_UP, &[]), "-12h")),
            days * 24 + 6,
        );
        ran(&mut history, &with(windowed("load", "0 */6 * * *", "6h", CATCH_UP, &[])), days * 24 + 61);
        assert!(states(&history, "sum").ends_with("suus"), "{days}: {}", states(&history, "sum"));
        let jobs = with(windowed("load", "0 */6 * * *", "6h", CATCH_UP, &[]));
        ran(&mut history, &jobs, (days + 80) * 24);
        assert_eq!(history.unblocked(&jobs, &["load".to_owned()].into(), hour((days + 80) * 24)), []);
    }
}

#[test]
fn time_that_an_edit_leaves_out_holds_back_its_readers_before_the_next_load_is_due() {
    let late =
        |name, interval, upstream| shifted(windowed(name, interval, "24h", CATCH_UP, upstream), "-24h");
    let mut jobs = Jobs::from([late("load", "0 5 * * *", &[]), late("sum", "0 3 * * *", &["load"])]);
    let mut history = History::default();
    ran(&mut history, &jobs, 52);
    jobs.extend([windowed("load", "0 5 * * *", "24h", CATCH_UP, &[])]);
    ran(&mut history, &jobs, 52);
    assert_eq!(states(&history, "sum"), "ssu");
    let reason = history.of_job("sum").find_map(|run| run.reason.clone()).unwrap();
    replay_as_told(&mut history, &jobs, &reason, hour(52));
    ran(&mut history, &jobs, 52);
    assert_eq!(states(&history, "sum"), "sss", "{reason}");
}

#[test]
fn nothing_succeeds_before_the_start_of_an_upstream_with_many_released_records() {
    let mut jobs = Jobs::from([windowed("load", "@hourly", "1h", CATCH_UP, &[])]);
    let mut history = History::default();
    ran(&mut history, &jobs, 14 * 24);
    for run in history.all().cloned().collect::<Vec<_>>() {
        history.insert(Run { window: None, scheduling: crate::record::Scheduling::default(), ..run });
    }
    jobs.extend([windowed("sum", "0 2 * * *", "24h", CATCH_UP, &["load"])]);
    jobs.get_mut("sum").unwrap().spec.job.schedule.start_date = hour(-48).date();
    ran(&mut history, &jobs, 14 * 24);
    assert_eq!(states(&history, "sum"), format!("uu{}", "s".repeat(14)));
}

#[test]
fn time_before_the_later_start_of_an_upstream_is_not_demanded() {
    let mut jobs = Jobs::from([
        windowed("load", "@daily", "24h", CATCH_UP, &[]),
        windowed("sum", "0 2 * * *", "24h", CATCH_UP, &["load"]),
    ]);
    let mut history = History::default();
    ran(&mut history, &jobs, 26);
    jobs.get_mut("load").unwrap().spec.job.schedule.start_date = hour(240).date();
    assert_eq!(ran(&mut history, &jobs, 74), [50, 74]);
}

#[test]
fn the_queued_slots_of_a_job_that_was_removed_run_when_it_is_back() {
    let jobs = Jobs::from([windowed("load", "@daily", "24h", CATCH_UP, &[])]);
    let mut history = History::default();
    ran(&mut history, &jobs, 0);
    record_due(&mut history, &jobs, hour(72));
    assert_eq!(history.undeployed(&jobs, hour(72)), None);
    while let Some(run) = history.undeployed(&Jobs::new(), hour(72)) {
        history.insert(run);
    }
    assert_eq!(history.waiting_count(), 0);
    assert_eq!(ran(&mut history, &jobs, 72), [24, 48, 72]);
}

#[test]
fn the_advice_for_time_that_is_left_out_goes_by_the_present_schedule() {
    let with = |load| Jobs::from([load, windowed("sum", "0 4 * * *", "24h", CATCH_UP, &["load"])]);
    let daily = windowed("load", "0 2 * * *", "24h", CATCH_UP, &[]);
    let weekly = windowed("load", "0 2 * * 1", "168h", CATCH_UP, &[]);
    for (load, advice) in
        [(shifted(daily.clone(), "-24h"), "`gossamer"), (weekly, "its slot at 2021-05-31T02:00:00Z")]
    {
        let mut history = History::default();
        ran(&mut history, &with(daily.clone()), 76);
        // As if a replay had given it another window.
        let moved = history.of_job("load").nth(2).unwrap().clone();
        history
            .insert(Run { window: Some(crate::record::Window { start: hour(0), end: hour(24) }), ..moved });
        let (jobs, held) = (with(load), history.of_job("sum").nth(2).unwrap().replayed(hour(76)));
        history.insert(held.clone());
        ran(&mut history, &jobs, 76);
        let reason = history.of_job("sum").find_map(|run| run.reason.clone()).unwrap();
        assert!(reason.contains(&format!("; {advice}")), "{reason}");
        if reason.contains('`') {
            replay_as_told(&mut history, &jobs, &reason, hour(76));
        } else {
            ran(&mut history, &jobs, 148);
            history.insert(held.clone());
        }
        ran(&mut history, &jobs, 148);
        assert_eq!(history.find(&held.id).unwrap().state, State::Success, "{reason}");
    }
}

#[test]
fn an_edit_tells_of_the_time_that_a_waiting_run_loses() {
    let daily = Jobs::from([windowed("load", "0 2 * * *", "24h", "", &[])]);
    let hourly = Jobs::from([windowed("load", "@hourly", "1h", "", &[])]);
    let mut history = History::default();
    record_due(&mut history, &daily, hour(50));
    assert_eq!(history.left_out(&daily["load"].spec, &daily["load"].spec), None);
    let warning = history.left_out(&daily["load"].spec, &hourly["load"].spec).unwrap();
    assert!(warning.contains("from 2021-05-26T00:00:00Z to 2021-05-27T00:00:00Z"), "{warning}");
}

#[test]
fn a_deployment_is_told_of_time_that_its_upstream_writes_too_late_or_never() {
    let load = |interval, size| windowed("load", interval, size, "", &[]);
    let daily = load("0 2 * * *", "24h");
    for (load, size, expected) in [
        (daily.clone(), "168h", None),
        (load("0 5 * * *", "24h"), "24h", None),
        (load("@hourly", "1h"), "168h", None),
        (load("@hourly", "24h"), "1h", None),
        (load("0 2 * * *', timezone: 'America/New_York", "24h"), "24h", None),
        (load("0 2 * * *', timezone: 'Asia/Jakarta", "24h"), "24h", Some("24T17:00:00Z to 2021-05-25T00")),
        (load("0 2 * * 1-5", "24h"), "24h", Some("28T00:00:00Z to 2021-05-29T00")),
        (shifted(daily, "-48h"), "24h", Some("24T00:00:00Z to 2021-05-25T00")),
    ] {
        let sum = windowed("sum", "0 7 * * *", size, "", &["load"]);
        let warning = super::super::unwritten(&sum.1.spec, &load.1.spec, START);
        assert_eq!(warning.is_some(), expected.is_some(), "{warning:?}, {:?}", load.1.spec.job.schedule);
        assert!(warning.iter().zip(expected).all(|(warning, time)| warning.contains(time)), "{warning:?}");
    }
}

#[test]
fn a_later_load_is_awaited_if_most_of_what_it_adds_is_in_the_window() {
    for (interval, size, expected, order) in [
        ("0 5 * * *", "24h", "su", [5, 3, 29].as_slice()),
        ("0 5 * * *", "168h", "su", &[5, 3, 29]),
        ("0 2 * * *", "24h", "ss", &[2, 3, 26, 27]),
        ("0 2 * * *", "168h", "ss", &[2, 3, 26, 27]),
    ] {
        let mut jobs = Jobs::from([
            windowed("load", interval, size, CATCH_UP, &[]),
            windowed("sum", "0 3 * * *", "24h", CATCH_UP, &["load"]),
        ]);
        let to_hours = windowed("other", "@hourly", "1h", "", &[]).1.spec.job.window.truncate_to;
        jobs.values_mut().for_each(|job| job.spec.job.window.truncate_to = to_hours);
        let mut history = History::default();
        let fails = |run: &Run| run.scheduled_at == hour(29);
        let runs = (0..30).flat_map(|hours| settle(&mut history, &jobs, hour(hours), fails));
        assert_eq!(runs.map(|run| (run.scheduled_at - START).whole_hours()).collect::<Vec<_>>(), order);
        assert_eq!(states(&history, "sum"), expected);
        let warning = super::super::late_upstream(&jobs["sum"].spec, &jobs["load"].spec, START);
        assert_eq!(warning.is_some(), expected == "su");
    }
}

#[test]
fn a_later_load_is_awaited_if_it_alone_writes_the_window() {
    let mut jobs = Jobs::from([
        windowed("load", "0 5 * * *", "24h", CATCH_UP, &[]),
        windowed("sum", "0 3 * * *", "1h", CATCH_UP, &["load"]),
    ]);
    let to_hours = jobs["sum"].spec.job.window.truncate_to;
    jobs.values_mut().for_each(|job| job.spec.job.window.truncate_to = to_hours);
    let mut history = History::default();
    for hours in 0..30 {
        settle(&mut history, &jobs, hour(hours), |run| run.scheduled_at == hour(29));
    }
    assert_eq!(states(&history, "sum"), "su");
}

#[test]
fn an_hourly_job_is_told_of_the_weekend_of_its_upstream() {
    let load = windowed("load", "0 * * * 1-5", "1h", "", &[]);
    let sum = windowed("sum", "@hourly", "1h", "", &["load"]);
    let warning = super::super::unwritten(&sum.1.spec, &load.1.spec, START).unwrap();
    assert!(warning.starts_with("sum at 2021-05-29T00:00:00Z"), "{warning}");
}

#[test]
fn a_replay_trusts_no_reading_of_another_project_from_before_it() {
    let mut theirs = History::default();
    ran(&mut theirs, &Jobs::from([windowed("load", "@daily", "24h", "", &[])]), 0);
    let jobs = Jobs::from([windowed("sum", "@daily", "24h", "", &["raw/load"])]);
    let mut history = History::default();
    history.foreign.insert("raw/load".to_owned(), theirs.all().cloned().collect());
    history.foreign_read_at = Some(hour(1));
    assert_eq!(ran(&mut history, &jobs, 1), [0]);
    replay_as_told(&mut history, &jobs, &super::super::replay_command("sum", START, START), hour(2));
    history.insert(Run::on_demand("sum", hour(2)));
    assert!(ran(&mut history, &jobs, 2).is_empty());
    history.foreign_read_at = Some(hour(3));
    assert_eq!(ran(&mut history, &jobs, 3), [0, 2]);
}

#[test]
fn one_replay_brings_all_the_skipped_slots_that_a_run_needs() {
    let jobs = Jobs::from([
        windowed("load", "@hourly", "1h", "", &[]),
        windowed("sum", "0 1 * * *", "24h", "", &["load"]),
    ]);
    let mut history = History::default();
    ran(&mut history, &jobs, 52);
    let reason = history.of_job("sum").find_map(|run| run.reason.clone()).unwrap();
    replay_as_told(&mut history, &jobs, &reason, hour(52));
    ran(&mut history, &jobs, 52);
    assert_eq!(states(&history, "sum"), "s", "{reason}");
}

#[test]
fn every_job_that_ran_early_is_named_or_counted() {
    for (count, end) in [(3, "for job01, job02"), (13, "job09, job10 and 2 more")] {
        let job = |number| windowed(&format!("job{number:02}"), "@hourly", "1h", "", &[]);
        let jobs: Jobs = (0..count).map(job).collect();
        let mut history = History::default();
        ran(&mut history, &jobs, 9);
        let problem = history.clock_problem(&jobs, hour(1)).unwrap();
        assert!(problem.ends_with(end), "{problem}");
    }
}

#[test]
fn a_window_that_ran_before_its_end_is_not_passed_over() {
    let mut history = History::default();
    ran(&mut history, &Jobs::from([shifted(windowed("load", "@hourly", "24h", "", &[]), "24h")]), 10);
    assert_eq!(ran(&mut history, &Jobs::from([windowed("load", "0 2 * * *", "24h", "", &[])]), 26), [26]);
}

#[test]
fn a_later_start_withdraws_the_slots_before_it() {
    let mut jobs = Jobs::from([windowed("load", "@daily", "24h", CATCH_UP, &[])]);
    let mut history = History::default();
    record_due(&mut history, &jobs, hour(72));
    jobs.get_mut("load").unwrap().spec.job.schedule.start_date = hour(48).date();
    assert_eq!(ran(&mut history, &jobs, 72), [48, 72]);
}

#[test]
fn no_slot_of_another_project_is_awaited_that_only_repeats_its_window() {
    let mut theirs = History::default();
    ran(&mut theirs, &Jobs::from([windowed("load", "@hourly", "24h", CATCH_UP, &[])]), 26);
    let mut history = History::default();
    history.foreign.insert("raw/load".to_owned(), theirs.all().cloned().collect());
    assert_eq!(
        ran(&mut history, &Jobs::from([windowed("sum", "0 2 * * *", "6h", "", &["raw/load"])]), 26),
        [26]
    );
}

#[test]
fn weekends_are_no_gap_of_a_job_for_weekdays_also_in_released_records() {
    let mut jobs = Jobs::from([windowed("load", "0 2 * * 1-5", "24h", CATCH_UP, &[])]);
    let mut history = History::default();
    ran(&mut history, &jobs, 8 * 24 + 12);
    for run in history.all().cloned().collect::<Vec<_>>() {
        history.insert(Run { window: None, scheduling: crate::record::Scheduling::default(), ..run });
    }
    jobs.extend([windowed("week", "0 3 * * *", "168h", CATCH_UP, &["load"])]);
    ran(&mut history, &jobs, 16 * 24 + 3);
    assert_eq!(states(&history, "week"), "s".repeat(17));
}

#[test]
fn a_later_run_of_the_same_window_makes_up_for_a_failure() {
    let jobs = Jobs::from([
        shifted(windowed("load", "@hourly", "24h", "", &[]), "24h"),
        shifted(windowed("day", "@hourly", "24h", "", &["load"]), "24h"),
        windowed("hour", "@hourly", "1h", "", &["load"]),
    ]);
    let mut history = History::default();
    for hours in 0..6 {
        settle(&mut history, &jobs, hour(hours), |run| run.job == "load" && hours % 3 == 0);
    }
    assert_eq!([states(&history, "day"), states(&history, "hour")], ["ussuss", "ussuss"]);
}

#[test]
fn a_paused_job_runs_only_on_demand_and_that_stands_for_no_slot() {
    let jobs = Jobs::from([
        windowed("load", "@daily", "24h", CATCH_UP, &[]),
        windowed("sum", "@daily", "24h", CATCH_UP, &["load"]),
    ]);
    let mut history = History::default();
    history.paused.insert("load".to_owned());
    history.insert(Run::on_demand("load", hour(24)));
    assert_eq!(ids(&settle(&mut history, &jobs, hour(24), |_| true)), ["load.20210526T000000Z.manual"]);
    let reason = "waits for a run of load, which is paused".to_owned();
    assert_eq!(history.decide(history.waiting().next().unwrap(), &jobs, hour(24)), Decision::Wait(reason));
    history.paused.clear();
    assert_eq!(ran(&mut history, &jobs, 48), [0, 0, 24, 24, 48, 48]);
}

#[test]
fn jobs_take_turns_within_their_limits_and_that_of_the_project() {
    for (limit, expected) in [(0, "many one many many"), (3, "many one many"), (1, "many")] {
        let mut jobs = Jobs::from([
            windowed("many", "@hourly", "1h", "behavior: {catch_up: true, concurrency: 3}", &[]),
            windowed("one", "0 5-9 * * *", "1h", CATCH_UP, &[]),
        ]);
        jobs.values_mut().for_each(|job| job.spec.project_concurrency = std::num::NonZeroU16::new(limit));
        let mut history = History::default();
        record_due(&mut history, &jobs, hour(9));
        let mut started = Vec::new();
        while let Some((run, _)) = history.next(&jobs, hour(9), true) {
            started.push(run.job.clone());
            history.insert(Run { state: State::Running, ..run.clone() });
        }
        assert_eq!(started.join(" "), expected);
    }
}
