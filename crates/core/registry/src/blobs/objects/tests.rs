//! Tests that uploads share a limited number of buffers.

use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use futures::{FutureExt, stream};
use object_store::memory::InMemory;
use object_store::path::Path;
use tokio::sync::Semaphore;

use super::Objects;
use super::client::ClientSource;
use super::open::Client;
use crate::blobs::sink::{Refusal, Room};

#[tokio::test]
async fn large_uploads_wait_for_a_buffer_and_small_ones_need_none() {
    let buffers = Arc::new(Semaphore::new(1));
    let store = Arc::new(InMemory::new());
    let objects = Objects {
        client: Arc::new(ClientSource::Fixed(Client { store, signer: None })),
        prefix: Path::default(),
        redirect: None,
        buffers,
        last_write: Arc::default(),
    };
    let body = |pieces: usize| {
        let piece = Ok::<_, Infallible>(Bytes::from(vec![7; 1 << 20]));
        stream::iter(vec![piece; pieces])
    };
    let room = || Room { bytes: u64::MAX, refusal: Refusal::TooLarge { limit: u64::MAX } };

    let mut first = objects.sink("first".into());
    first.take(body(40), room(), &mut None).await.unwrap();
    let mut second = objects.sink("second".into());
    {
        let mut unhashed = None;
        let mut waiting = Box::pin(second.take(body(3), room(), &mut unhashed));
        assert!(waiting.as_mut().now_or_never().is_none());
        let mut small = objects.sink("small".into());
        let little = stream::iter([Ok::<_, Infallible>(Bytes::from_static(b"little"))]);
        small.take(little, room(), &mut None).await.unwrap();
        small.finish().await.unwrap();
        first.finish().await.unwrap();
        waiting.await.unwrap();
    }
    second.finish().await.unwrap();
    for (location, megabytes) in [("first", 40), ("second", 3)] {
        let content = objects.read(location, None).await.unwrap();
        let pieces: Vec<Bytes> = futures::TryStreamExt::try_collect(content).await.unwrap();
        assert_eq!(pieces.iter().map(Bytes::len).sum::<usize>(), megabytes << 20);
    }
}
