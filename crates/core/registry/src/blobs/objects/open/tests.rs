//! Tests of URLs and options. Signing a URL shows where an object would go, without any request.

use super::*;
use crate::blobs::objects::Objects;
use crate::config::ObjectsConfig;

const S3: &str = "access_key_id = key\nsecret_access_key = hush\nregion = eu-west-1\n";
const AZURE: &str = "account_key = aHVzaA==\n";

fn open(url: &str, options: &str) -> Result<Objects, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, options).unwrap();
    let (url, options_file) = (url.parse().unwrap(), Some(file.path().to_owned()));
    let config = ObjectsConfig { url, options: Options::new(), options_file, redirect_seconds: Some(60) };
    Objects::open(&config).map_err(|error| error.to_string())
}

#[tokio::test]
async fn every_form_of_url_leads_to_its_bucket_and_prefix() {
    let (amazon, azure) = ("s3.eu-west-1.amazonaws.com/box", "team.blob.core.windows.net/box");
    let account = format!("{AZURE}account_name = team");
    let typed = "\u{feff}AWS_ACCESS_KEY_ID=key\r\nAWS_SECRET_ACCESS_KEY=\"hush\"\r\nAWS_REGION=eu-west-1\r\n";
    for (url, options, bucket) in [
        ("s3://box/a/b", S3, amazon),
        ("s3a://box/a/b/", typed, amazon),
        ("https://s3.eu-west-1.amazonaws.com/box/a/b", S3, amazon),
        ("https://box.s3.eu-west-1.amazonaws.com/a/b", S3, "box.s3.eu-west-1.amazonaws.com"),
        ("az://box/a/b", &account, azure),
        ("azure://box/a/b", &account, azure),
        ("abfs://box/a/b", &account, azure),
        ("abfss://box@team.dfs.core.windows.net/a/b", AZURE, azure),
        ("https://team.blob.core.windows.net/box/a/b", AZURE, azure),
    ] {
        let signed = open(url, options).unwrap().signed_url("c").await.unwrap().unwrap();
        assert!(signed.starts_with(&format!("https://{bucket}/a/b/c?")), "{url}: {signed}");
    }
}

#[test]
fn a_mistake_is_named_with_its_remedy_and_without_secrets() {
    for (url, option, expected) in [
        ("s3://box", "regoin = x", "no option `regoin`; common ones are endpoint, region"),
        ("s3://box", "endpoint = localhost:9000", "must be a URL"),
        ("s3://box", "endpoint = http://localhost:9000", "allow_http"),
        ("s3://box", "timeout = 30", "such as 15s"),
        ("s3://box", "hush/+hush==", "line 4"),
        ("s3://key:hush@box", "", "options_file"),
        ("s3://localhost:9000/box", "", "`endpoint`"),
        ("https://localhost/box", "", "`endpoint`"),
        ("file:///box", "", "s3://bucket/prefix"),
    ] {
        let error = open(url, &format!("{S3}{option}")).unwrap_err();
        assert!(error.contains(expected) && !error.contains("hush"), "{url} {option}: {error}");
    }
}
