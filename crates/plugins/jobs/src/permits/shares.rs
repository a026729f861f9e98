//! How the projects of an instance share its runs. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

/// One permit in so many stays free for a project that is yet to be deployed.
const RESERVED_ONE_IN: usize = 8;

/// Projects ask every second. One that does not, as it cannot write its records, must not keep its turn.
const REQUEST_LIFE: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct Shares {
    capacity: usize,
    projects: BTreeMap<u64, Usage>,
    /// Numbers projects and requests.
    counter: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct Usage {
    has_jobs: bool,
    running: usize,
    refused: Option<Request>,
}

#[derive(Clone, Copy, Debug)]
struct Request {
    /// A lower one has waited longer.
    number: u64,
    leaves_room: bool,
    repeated_at: Duration,
}

impl Shares {
    pub(super) fn new(capacity: usize) -> Self {
        Self { capacity, projects: BTreeMap::new(), counter: 0 }
    }

    pub(super) fn join(&mut self) -> u64 {
        self.counter += 1;
        self.projects.insert(self.counter, Usage::default());
        self.counter
    }

    pub(super) fn leave(&mut self, project: u64) {
        self.projects.remove(&project);
    }

    /// Notes that a project has no run that could start.
    pub(super) fn pass(&mut self, project: u64, has_jobs: bool) {
        self.projects.entry(project).and_modify(|usage| *usage = Usage { has_jobs, refused: None, ..*usage });
    }

    /// Counts a run if the project may start one. With `leaves_room`, it must be able to start another afterwards.
    pub(super) fn ask(&mut self, project: u64, leaves_room: bool, now: Duration) -> bool {
        self.counter += 1;
        let Some(usage) = self.projects.get_mut(&project) else { return false };
        let number = usage.refused.map_or(self.counter, |request| request.number);
        usage.refused = Some(Request { number, leaves_room, repeated_at: now });
        usage.has_jobs = true;
        for other in self.projects.values_mut() {
            other.refused.take_if(|request| request.repeated_at + REQUEST_LIFE < now);
        }
        let Some(rank) = self.rank(project) else { return false };
        let ahead =
            self.projects.keys().filter_map(|other| self.rank(*other)).filter(|other| *other < rank).count();
        let is_granted = self.room(project) > ahead;
        if is_granted {
            self.count(project);
        }
        is_granted
    }

    pub(super) fn count(&mut self, project: u64) {
        if let Some(usage) = self.projects.get_mut(&project) {
            *usage = Usage { has_jobs: true, running: usage.running + 1, refused: None };
        }
    }

    pub(super) fn release(&mut self, project: u64) {
        self.projects.entry(project).and_modify(|usage| usage.running = usage.running.saturating_sub(1));
    }

    /// Of a project that has asked and has room. The lowest has its turn.
    fn rank(&self, project: u64) -> Option<(usize, u64)> {
        let usage = self.projects.get(&project)?;
        let request = usage.refused?;
        (self.room(project) > usize::from(request.leaves_room)).then_some((usage.running, request.number))
    }

    /// How many more runs a project may start. Runs are never stopped to make room, so beyond its even share it leaves
    /// free what the others lack of theirs, up to half of all.
    fn room(&self, project: u64) -> usize {
        let free = self.capacity.saturating_sub(self.projects.values().map(|usage| usage.running).sum());
        let others = self.projects.iter().filter(|(other, usage)| **other != project && usage.has_jobs);
        let reserved = self.capacity / RESERVED_ONE_IN;
        let share = ((self.capacity - reserved) / (others.clone().count() + 1)).max(1);
        let lacking: usize = others.map(|(_, usage)| share.saturating_sub(usage.running)).sum();
        let own = share.saturating_sub(self.projects.get(&project).map_or(0, |usage| usage.running));
        own.min(free).max(free.saturating_sub((lacking + reserved).min(self.capacity / 2)))
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::{Duration, REQUEST_LIFE, Shares};

    #[test]
    fn a_project_keeps_its_turn_only_while_it_asks() {
        let mut shares = Shares::new(1);
        let [busy, stuck] = [shares.join(), shares.join()];
        assert!(shares.ask(busy, false, Duration::ZERO) && !shares.ask(stuck, false, Duration::ZERO));
        shares.release(busy);
        assert!(!shares.ask(busy, false, REQUEST_LIFE));
        assert!(shares.ask(busy, false, 2 * REQUEST_LIFE));
    }

    fn take_all(shares: &mut Shares, project: u64, leaves_room: bool) -> usize {
        std::iter::from_fn(|| shares.ask(project, leaves_room, Duration::ZERO).then_some(())).count()
    }

    #[test]
    fn runs_that_hang_leave_room_for_another_job_and_for_a_later_project() {
        let mut shares = Shares::new(8);
        let hanging = shares.join();
        assert_eq!(take_all(&mut shares, hanging, true), 6);
        assert_eq!(take_all(&mut shares, hanging, false), 1);
        let later = shares.join();
        assert_eq!(take_all(&mut shares, later, false), 1);
        (0..4).for_each(|_| shares.release(hanging));
        assert!(take_all(&mut shares, hanging, false) <= 1);
        assert!(take_all(&mut shares, later, false) >= 2);
    }

    #[test]
    fn whoever_asks_first_the_limit_holds_and_no_project_starves() {
        for seed in 0..100 {
            let mut random = StdRng::seed_from_u64(seed);
            let capacity = random.random_range(2..12);
            let mut shares = Shares::new(capacity);
            let projects: Vec<_> = (0..random.random_range(2..7)).map(|_| shares.join()).collect();
            projects.iter().for_each(|project| shares.pass(*project, true));
            let hanging = take_all(&mut shares, projects[0], false);
            shares.pass(projects[0], true);
            let mut running = Vec::new();
            let mut started = Vec::new();
            for _ in 0..60 {
                for project in &projects[1..] {
                    let taken = vec![*project; take_all(&mut shares, *project, false)];
                    running.extend(taken.clone());
                    started.extend(taken);
                }
                assert!((hanging + 1..=capacity).contains(&(hanging + running.len())), "seed {seed}");
                shares.release(running.remove(0));
            }
            let turns = |project| started.iter().filter(|other| *other == project).count();
            assert!(projects[1..].iter().all(|project| turns(project) >= 8), "seed {seed}: {started:?}");
        }
    }
}
