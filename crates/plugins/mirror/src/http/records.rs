//! Lists another mirror by its API.

use std::fmt;
use std::io::BufReader;

use gossamer_egress::{Client, Fetch};
use gossamer_sdk::sync::Inventory;
use gossamer_sdk::{BodyReader, Context, PluginError};
use reqwest::{Method, StatusCode};
use serde::de::{DeserializeSeed, Deserializer, Error as _, MapAccess, SeqAccess, Visitor};

use super::{body, refusal};
use crate::entry::{Entry, Record};
use crate::listing::{ENTRIES_MAX, Listing};
use crate::settings::Source;

const WEB: &str = "/artifacts/mirror/web/v1/";

/// None if the upstream is no such mirror, or its API needs more than the right to pull.
pub(crate) async fn list(
    client: &Client,
    context: &Context,
    source: &Source,
) -> Result<Option<Listing>, PluginError> {
    let name =
        source.url.path().trim_end_matches('/').split_once(WEB).filter(|(_, name)| !name.contains('/'));
    let Some((prefix, name)) = name else { return Ok(None) };
    let mut api = source.url.clone();
    api.set_path(&format!("{prefix}/artifacts/mirror/api/v1/repository/file:list"));
    let api = source.http_url.as_ref().unwrap_or(&api);
    let request = client
        .request(Method::GET, api)?
        .json(&serde_json::json!({ "repository": format!("artifacts/mirror/{name}") }));
    let answer = client.fetch(request, Fetch::PATIENT).await?;
    match answer.status() {
        StatusCode::OK => {}
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => return Ok(None),
        _ => return Err(format!("{} for {}", refusal(&answer), api.path()).into()),
    }
    let listing = Listing::new(context)?;
    let entries = listing.entries.clone();
    let read = move |reader| {
        Records(&entries).deserialize(&mut serde_json::Deserializer::from_reader(BufReader::new(reader)))
    };
    BodyReader::run(body(answer), read)
        .await?
        .map_err(|error| format!("cannot read the upstream's list: {error}"))?;
    Ok(Some(listing))
}

/// Reads `{"repository_files": […]}` one record at a time.
#[derive(Clone, Copy)]
struct Records<'a>(&'a Inventory<Entry>);

impl<'de> DeserializeSeed<'de> for Records<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Records<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a whole list of files")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while map.next_key::<String>()?.is_some() {
            map.next_value_seed(self)?;
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut records: A) -> Result<(), A::Error> {
        for _ in 0..ENTRIES_MAX {
            let Some(record) = records.next_element::<Record>()? else { return Ok(()) };
            record
                .entry()
                .iter()
                .try_for_each(|entry| self.0.insert(format!("/{}", entry.path), entry))
                .map_err(A::Error::custom)?;
        }
        Err(A::Error::custom(format!("it has more than {ENTRIES_MAX} entries")))
    }
}
