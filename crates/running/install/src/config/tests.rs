//! Configurations as people write them, and what is said about wrong ones.

use std::path::Path;

use super::*;

/// The example in the RFC that Optimus' users were promised, with its tabs. Only the placeholders are filled in.
const RFC: &str = "plugins :
  install_location : /srv/plugins

  # list the providers
  providers :
  - type : url
    name : internal_url_xyz_org
    url: http://10.0.0.1/plugins
    auth: 
  
  - type : gcs
    name : private_gcs_backend_team
    bucket: backend
 \tservice_account : e30=
  
  - type : s3
    name : public_s3_bucket_xyz_org
    bucket: public
 \tservice_account : e30=
  
  # list the plugins and how to install them
  plugins :
  - provider : internal_url_xyz_org
    output: one
    path : one.tar.gz
    config: {}
  
  - provider : private_gcs_backend_team
    output: two
    path : two.zip
    config: {unknown: [1, 2]}
  
  - provider : public_s3_bucket_xyz_org
    output: three
    path : sub/three.tar.gz
    config: {}
";

fn read(text: &str) -> Result<Config, String> {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("plugins.yaml");
    std::fs::write(&file, text).unwrap();
    let config = Config::read(&file).map_err(|error| error.to_string());
    config.map_err(|error| error.replace(&directory.path().display().to_string(), ""))
}

fn sources(config: &Config) -> Vec<(String, String)> {
    let here = "linux/amd64".parse().unwrap();
    config.desired().iter().map(|(name, wanted)| (name.to_string(), wanted.source(&here))).collect()
}

#[test]
fn the_sample_of_the_rfc_is_valid_as_it_was_published() {
    let config = read(RFC).unwrap();
    assert_eq!(config.location.as_deref(), Some(Path::new("/srv/plugins")));
    let expected = [
        ("one", "http://10.0.0.1/plugins/one.tar.gz"),
        ("three", "s3://public/sub/three.tar.gz"),
        ("two", "gs://backend/two.zip"),
    ];
    assert_eq!(sources(&config), expected.map(|(name, source)| (name.to_owned(), source.to_owned())));
}

#[test]
fn the_example_shows_every_provider_and_every_key() {
    let path = std::env::current_dir().unwrap().join("../../../config/plugins.yaml");
    let expected = [
        ("bq", "https://plugins.example.org/releases/bq/optimus-task-bq_1.4.0_linux_amd64.tar.gz"),
        ("cleanup", "git+https://git.example.org/data/plugins.git@v2.1.0#plugins/cleanup"),
        ("greeter", "oci://127.0.0.1:5000/plugins/greeter:0.3.0"),
        ("notes", "file:./dist/notes.zip"),
        ("sensor", "gs://team-plugins/sensor_linux_amd64.zip"),
        ("task-neo", "go+https://registry.example.org/artifacts/go/shop#example.org/plugins/task/neo@v0.2.0"),
        ("transport", "s3://team-plugins/etl/transport.tar.gz"),
    ];
    let config = Config::read(&path).unwrap();
    assert_eq!(sources(&config), expected.map(|(name, source)| (name.to_owned(), source.to_owned())));
    let text = std::fs::read_to_string(path).unwrap();
    // The errors for unknown keys list all valid ones.
    for section in ["", "  providers: [{nothing: 1}]\n", "  plugins: [{nothing: 1}]\n"] {
        let wrong = if section.is_empty() { "  nothing: 1\n" } else { section };
        let error = read(&format!("plugins:\n{wrong}")).unwrap_err();
        let keys: Vec<_> = error.split('`').skip(3).step_by(2).collect();
        assert!(!keys.is_empty(), "{error}");
        for key in keys {
            assert!(text.contains(&format!("{key}:")), "config/plugins.yaml does not show {key}");
        }
    }
}

#[test]
fn errors_name_the_line_and_the_key_and_no_secret() {
    let providers = [
        ("type: go, url: example.test/a", "line 3: plugins.providers[0].url: must be the URL of one"),
        ("type: go, url: 'https://h/a,direct'", "url: must be the URL of one module proxy"),
        ("type: go, url: 'http://h', auth: 'env:A'", "auth: needs a `url` with https://"),
        ("type: go, timeout: 0s", "timeout: must be a duration"),
        ("type: file, url: ., timeout: 1s", "timeout: has no meaning for the type file"),
        ("type: ftp", "line 3: plugins.providers[0].type: must be url"),
        ("type: s3", "plugins.providers[0].bucket: is missing"),
        ("type: url, url: 'http://h', auth: hunter2", "line 3: plugins.providers[0].auth: must be env:NAME"),
        (
            "type: gcs, bucket: b, service_account: hunter2!",
            "line 3: plugins.providers[0].service_account: must be base64",
        ),
        ("type: url, url: 'http://me:hunter2@h'", "plugins.providers[0].url: must not have credentials"),
        ("type: url, url: 'https://hunter2@h'", "plugins.providers[0].url: must not have credentials"),
        (
            "type: git, url: 'https://hunter2@h/a.git'",
            "plugins.providers[0].url: must be a URL without credentials",
        ),
        ("type: url, url: 'https://h/a?token=hunter2'", "plugins.providers[0].url: must not have a query"),
        ("type: oci, url: 'https://h/team'", "plugins.providers[0].url: must be that of the registry"),
        ("type: oci, url: 'http://h', bucket: b", "providers[0].bucket: has no meaning for the type oci"),
        ("type: url, colour: red", "colour"),
    ];
    for (provider, expected) in providers {
        refuses(&format!("plugins:\n  providers:\n  - {{name: p, {provider}}}\n"), expected);
    }
    let plugins = [
        ("provider: nope, output: a, path: a", "line 5: plugins.plugins[0].provider: there is no provider"),
        ("provider: p, output: A/B, path: a", "line 5: plugins.plugins[0].output: a plugin name"),
        ("provider: p, output: a, path: ../a", "line 5: plugins.plugins[0].path: must be a path below"),
        ("provider: p, output: a, path: 'a-{version}'", "line 5: plugins.plugins[0].path: has {version}"),
        ("provider: p, output: a, path: a, colour: red", "colour"),
    ];
    for (plugin, expected) in plugins {
        let provider = "plugins:\n  providers:\n  - {name: p, type: url, url: 'http://h'}\n  plugins:\n";
        refuses(&format!("{provider}  - {{{plugin}}}\n"), expected);
    }
    refuses("plugins:\n  providers: [\n", "line");
}

#[test]
fn go_is_asked_for_one_package_at_one_version() {
    let text = |keys: &str| {
        format!(
            "plugins:\n  providers: [{{type: go, name: p}}]\n  plugins: [{{provider: p, output: a, {keys}}}]"
        )
    };
    for (keys, query) in [
        ("path: a.test/b, config: {}", "latest"),
        ("path: a.test/b@v1.2, config: {version: 1.2.3}", "v1.2"),
        ("path: a.test/b@v1.2.3", "v1.2.3"),
        ("path: 'a.test/b@v{version}', config: {version: 1.2.3}", "v1.2.3"),
        ("path: a.test/b, config: {version: 1.20}", "v1.20"),
        ("path: a.test/b, config: {version: v1.2.3}", "v1.2.3"),
        ("path: a.test/b, config: {version: 0123abc}", "0123abc"),
        ("path: a.test/b, config: {version: 1.2.3, ref: main}", "main"),
    ] {
        assert_eq!(sources(&read(&text(keys)).unwrap())[0].1, format!("go:a.test/b@{query}"));
    }
    for path in [
        "-a.b",
        "./b",
        "cmd/go",
        "a.test/...",
        "a.test/b/",
        "https://a.test/b",
        "a.test/b@",
        "a.test/b@v1@v2",
    ] {
        refuses(&text(&format!("path: '{path}'")), "line 3: plugins.plugins[0].path: must");
    }
    refuses(&text("path: a.test/b@v1, config: {ref: main}"), "must not have a ref");
    refuses(&text("path: a.test/b@v0.1.0, config: {version: 0.2.0}"), "another version");
    refuses(&text("path: a.test/b, config: {version: v2.0.0, ref: v1}"), "another version");
}

fn refuses(text: &str, expected: &str) {
    let error = read(text).unwrap_err();
    assert!(error.contains(expected), "{text}\n{error}");
    assert!(!error.contains("hunter2"), "{error}");
}

#[test]
fn the_user_of_an_ssh_url_is_no_secret() {
    for url in ["ssh://git@git.test/a.git", "git@git.test:a.git"] {
        let config = read(&format!(
            "plugins:\n  providers: [{{type: git, name: p, url: '{url}'}}]\n  \
             plugins: [{{provider: p, output: a, path: a}}]\n"
        ));
        assert_eq!(sources(&config.unwrap()), [("a".to_owned(), format!("git+{url}@HEAD#a"))]);
    }
}

#[test]
fn versions_keep_their_text() {
    let text = "plugins:\n  providers:\n  - {type: url, name: web, url: 'http://h/'}\n  plugins:\n  \
                - {provider: web, output: a, path: 'a-{version}', config: {version: 1.20}}\n";
    assert_eq!(sources(&read(text).unwrap()), [("a".to_owned(), "http://h/a-1.20".to_owned())]);
}
