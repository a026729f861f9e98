//! How long a plugin keeps serving after it has announced that it leaves.

use axum::body::Body;
use axum::routing::get;
use tower::ServiceExt as _;

use super::*;

async fn nothing_to_hand_over() -> bool {
    false
}

#[tokio::test]
async fn each_request_counts_once_with_or_without_a_route() {
    let counter = RequestCounter::default();
    let router = counter.counting(Router::new().route("/known", get(async || "known")));
    for path in ["/known", "/other"] {
        let request = Request::get(path).body(Body::empty()).unwrap();
        router.clone().oneshot(request).await.unwrap();
    }
    assert_eq!(counter.get(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_plugin_that_nobody_asks_waits_only_until_the_word_is_around() {
    let began = Instant::now();
    RequestCounter::default().until_quiet(nothing_to_hand_over).await;
    assert!((HEARD_AFTER..HEARD_AFTER + 2 * LOOK_EVERY).contains(&began.elapsed()), "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn requests_that_still_come_are_waited_out_but_not_for_ever() {
    let counter = RequestCounter::default();
    let began = Instant::now();
    let asking = |until: Duration| {
        let counter = counter.clone();
        async move {
            while began.elapsed() < until {
                counter.0.fetch_add(1, Ordering::Relaxed);
                sleep(Duration::from_millis(100)).await;
            }
            std::future::pending::<()>().await;
        }
    };
    tokio::select! {
        () = counter.until_quiet(nothing_to_hand_over) => {}
        () = asking(Duration::from_secs(1)) => {}
    }
    let late = Duration::from_millis(900) + QUIET;
    assert!((late..late + 3 * LOOK_EVERY).contains(&began.elapsed()), "{:?}", began.elapsed());

    let again = Instant::now();
    tokio::select! {
        () = counter.until_quiet(nothing_to_hand_over) => {}
        () = asking(Duration::from_secs(3600)) => {}
    }
    assert!((SETTLING_MAX..SETTLING_MAX + 2 * LOOK_EVERY).contains(&again.elapsed()));
}

#[tokio::test(start_paused = true)]
async fn what_is_being_handed_over_is_waited_for_but_not_for_ever() {
    for (until, expected) in
        [(Duration::from_secs(7), Duration::from_secs(7)), (Duration::MAX, HANDING_OVER_MAX)]
    {
        let began = Instant::now();
        RequestCounter::default().until_quiet(|| async move { began.elapsed() < until }).await;
        assert!((expected..expected + 2 * LOOK_EVERY).contains(&began.elapsed()), "{:?}", began.elapsed());
    }
}
