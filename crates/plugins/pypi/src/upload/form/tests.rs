//! A form reads the same however its bytes arrive.

use std::task::Poll;

use super::*;

/// An empty chunk stands for a moment in which nothing has arrived.
async fn read_chunks(
    chunks: impl IntoIterator<Item = String, IntoIter: Send + 'static>,
) -> Result<u64, String> {
    let mut chunks = chunks.into_iter();
    let body = stream::poll_fn(move |context| match chunks.next() {
        Some(chunk) if chunk.is_empty() => {
            context.waker().wake_by_ref();
            Poll::Pending
        }
        chunk => Poll::Ready(chunk.map(Ok::<_, std::io::Error>)),
    });
    let request = Request::post("/").header(header::CONTENT_TYPE, "multipart/form-data; boundary=edge");
    let read = read(request.body(Body::from_stream(body)).unwrap(), &std::env::temp_dir()).await;
    read.map(|(_, spooled)| spooled.size).map_err(|error| error.to_string())
}

#[tokio::test]
async fn a_form_may_pause_anywhere() {
    let file = "content; filename=a-1.tar.gz";
    let fields =
        [(":action", "file_upload"), ("other", "-"), (file, "12345"), ("name", "a"), ("version", "1")];
    let fields = fields.map(|(name, value)| {
        format!("--edge\r\nContent-Disposition: form-data; name={name}\r\n\r\n{value}\r\n")
    });
    let form = fields.concat() + "--edge--\r\n";
    for at in 0..form.len() {
        let (first, last) = form.split_at(at);
        assert_eq!(read_chunks([first, last].map(str::to_owned)).await, Ok(5), "{at}");
        assert_eq!(read_chunks([first, "", last].map(str::to_owned)).await, Ok(5), "{at}");
    }
}

#[tokio::test]
async fn an_endless_body_without_the_boundary_is_refused() {
    let said = read_chunks(std::iter::repeat("--other".to_owned())).await.unwrap_err();
    assert!(said.contains("does not begin with the boundary"), "{said}");
}

#[tokio::test]
async fn endless_headers_are_refused_but_not_long_fields() {
    let endless = std::iter::repeat("a".repeat(16 << 10));
    let said =
        read_chunks(["--edge\r\nName: ".to_owned()].into_iter().chain(endless.clone())).await.unwrap_err();
    assert!(said.contains("the headers of a field have more than"), "{said}");

    let head = "--edge\r\nContent-Disposition: form-data; name=description\r\n\r\n".to_owned();
    let form = [head].into_iter().chain(endless.take(64)).chain(["\r\n--edge--\r\n".to_owned()]);
    assert_eq!(read_chunks(form).await.unwrap_err(), "the form has no :action");
}
