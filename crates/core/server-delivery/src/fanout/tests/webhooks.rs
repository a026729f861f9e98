//! Sinks that come, change and go while the dispatcher runs.

use super::*;

#[derive(Default)]
struct Hook {
    is_down: bool,
    overdue_through: u64,
    lost_repository: &'static str,
    got: Mutex<Vec<u64>>,
}

impl Subscriber for Hook {
    fn name(&self) -> SubscriberName {
        "sink:hook".parse().unwrap()
    }

    fn policy(&self) -> FailurePolicy {
        FailurePolicy::default()
    }

    fn begins_after(&self) -> Sequence {
        Sequence::new(1)
    }

    fn wants(&self, head: &Head) -> bool {
        self.may_read(&head.repository)
    }

    fn may_read(&self, repository: &RepositoryName) -> bool {
        repository.as_str() != self.lost_repository
    }

    fn is_overdue(&self, event: &Event) -> bool {
        event.sequence.get() <= self.overdue_through
    }

    fn deliver(&self, _: LogId, event: Arc<Event>) -> BoxFuture<'static, Result<(), Failure>> {
        self.got.lock().unwrap().push(event.sequence.get());
        Box::pin(std::future::ready(if self.is_down { Err(Failure::Unreachable) } else { Ok(()) }))
    }
}

#[tokio::test(start_paused = true)]
async fn a_changed_sink_gets_the_waiting_events_that_it_may_read_once_from_two_cores() {
    let bench = Bench::new();
    let cores = [bench.start_core(1), bench.start_core(2)];
    for repository in ["shop/before", "shop/a", "shop/lost", "shop/a"] {
        bench.push(repository);
    }
    let down = Arc::new(Hook { is_down: true, ..Hook::default() });
    let mended = Arc::new(Hook { lost_repository: "shop/lost", ..Hook::default() });
    for hook in [&down, &mended] {
        a_while().await;
        for core in &cores {
            core.fanout.set_sink(hook.clone()).await;
        }
    }
    sleep(Duration::from_millis(100)).await;
    assert_eq!(*mended.got.lock().unwrap(), [2, 4]);

    for core in &cores {
        core.fanout.remove_sink(mended.name()).await;
    }
    a_while().await;
    bench.push("shop/a");
    a_while().await;
    assert_eq!(*mended.got.lock().unwrap(), [2, 4]);
    for core in cores {
        assert!(core.fanout.state_now().await.progress.is_empty());
        core.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn overdue_events_are_given_up_and_no_longer_hold_the_log() {
    let bench = Bench::new();
    let running = bench.start();
    (0..4).for_each(|_| bench.push("shop/a"));
    let hook = Arc::new(Hook { is_down: true, overdue_through: 3, ..Hook::default() });
    running.fanout.set_sink(hook.clone()).await;
    a_while().await;
    assert_eq!(hook.got.lock().unwrap()[0], 4);
    assert_eq!(bench.log.0.lock().unwrap().cursors[&hook.name()].low, Sequence::new(3));
    assert_eq!(bench.log.0.lock().unwrap().letters.len(), 2);
    running.stop().await;
}
