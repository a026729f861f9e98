//! A started process reports when it is ready, even to a supervisor that was away.

use std::time::Duration;

use futures::FutureExt as _;
use tokio::net::UnixDatagram;

use super::Notifier;

async fn heard(socket: &UnixDatagram) -> String {
    let mut buffer = [0; 64];
    let length =
        tokio::time::timeout(Duration::from_secs(10), socket.recv(&mut buffer)).await.unwrap().unwrap();
    String::from_utf8(buffer[..length].to_vec()).unwrap()
}

#[tokio::test]
async fn one_who_was_away_hears_it_when_it_is_back() {
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("notify");
    let notifier = Notifier::to(path.as_os_str(), Some(Duration::from_millis(20)));
    let telling = notifier.clone();
    let told = async { telling.notify("READY=1").await };
    let listening = async {
        tokio::time::sleep(Duration::from_millis(50)).await;
        let socket = UnixDatagram::bind(&path).unwrap();
        (heard(&socket).await, socket)
    };
    let ((), (said, socket)) = tokio::join!(told, listening);
    assert_eq!(said, "READY=1");
    tokio::select! {
        () = notifier.feed_watchdog() => {}
        said = heard(&socket) => assert_eq!(said, "WATCHDOG=1"),
    }
}

#[tokio::test]
async fn a_process_waits_for_a_supervisor_only_if_it_has_one() {
    assert_eq!(Notifier::default().notify("READY=1").now_or_never(), Some(()));
    let home = tempfile::tempdir().unwrap();
    let away = Notifier::to(home.path().join("notify").as_os_str(), None);
    assert_eq!(away.notify("READY=1").now_or_never(), None);
}
