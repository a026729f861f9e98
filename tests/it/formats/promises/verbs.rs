//! Every everyday verb on every kind of repository, through the real program.
//!
//! The table of `docs/formats/repositories.md` says which cells work. Each other one must be refused in one sentence that
//! names the kind.

use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::{self, Artifact};
use gossamer_tests::tool;
use serde_json::Value;

use super::formats::{self, Format};
use super::repository::Repository;
use crate::formats::manual::page;

const PACKAGES: [&Format; 10] = [
    &formats::YUM,
    &formats::PYPI,
    &formats::NPM,
    &formats::MAVEN,
    &formats::CARGO,
    &formats::GO,
    &formats::NUGET,
    &formats::GEMS,
    &formats::HELM,
    &formats::APT,
];

/// A mirror copies the files of static, which therefore comes before it.
const OTHERS: [&str; 4] = ["image", "static", "mirror", "ostree"];

/// One row of the table. Its repository `own` has the versions 1, 2 and 3 of something.
struct Kind<'a> {
    mesh: &'a TestMesh,
    name: &'static str,
    format: Option<&'a Format>,
}

#[tokio::test(flavor = "multi_thread")]
async fn every_verb_works_on_every_kind_or_is_refused_with_the_kinds_name() {
    let Some(_) = tool::find("ostree") else { return };
    let mut mesh = crate::core().await;
    let others = OTHERS.into_iter().map(|name| (name, None));
    for (name, format) in others.chain(PACKAGES.map(|format| (format.name, Some(format)))) {
        if name != "image" {
            super::start_plugin(&mut mesh, name, name).await;
        }
        std::fs::create_dir(mesh.path(format!("client-{name}"))).unwrap();
        let kind = Kind { mesh: &mesh, name, format };
        kind.create();
        kind.fill().await;
        kind.list_and_get();
        kind.promote_and_snapshot();
        kind.follow().await;
        kind.include_wait_and_go_offline();
        kind.set_up();
        kind.show_in_the_console().await;
        kind.keep_undo_and_delete().await;
        kind.block_and_guard().await;
    }
}

// === the verbs ===

impl Kind<'_> {
    fn create(&self) {
        if self.offers("create", "repo create ~/new") {
            assert_eq!(self.source("new"), "own");
            // OSTree's clients need two files even of an empty repository.
            let expected: &[&str] = if self.name == "ostree" { &["config", "summary"] } else { &[] };
            assert_eq!(self.names("ls ~/new"), expected, "{}", self.name);
            assert_eq!(self.json("repo create ~/new")["created"], false);
        }
    }

    async fn fill(&self) {
        if self.name == "mirror" {
            self.mesh.put("/artifacts/static/tree/file/demo-1.1.0.tar", "1").await;
            self.mesh.put("/artifacts/static/tree/file/demo-1.2.0.tar", "2").await;
            self.mesh.put("/artifacts/static/tree/file/demo-1.3.0.tar", "3").await;
            self.run(&format!("repo set ~/own --upstream {}", self.url()));
            self.run("mirror sync ~/own");
            return;
        }
        for minor in 1..=3 {
            let item = self.item(minor);
            match (self.name, self.format) {
                (_, Some(format)) => {
                    Repository { mesh: self.mesh, format, name: "own" }.upload(minor, "own").await.ok();
                }
                ("image", _) => {
                    drop(self.mesh.push("shop/own", &item, &Artifact::file("layer", &*item)).await)
                }
                ("static", _) => {
                    self.mesh.put(&format!("/artifacts/static/own/file/{item}"), minor.to_string()).await
                }
                _ => {
                    let commit = format!(
                        "mkdir -p tree; echo {minor} >tree/version; ostree init --repo=build --mode=archive
                        ostree commit --repo=build -b {item} tree; ostree summary --repo=build -u"
                    );
                    tool::run(
                        std::process::Command::new("sh").args(["-ec", &commit]).current_dir(self.home()),
                    );
                    self.run("push ostree --repo own build");
                }
            }
        }
    }

    fn list_and_get(&self) {
        assert_eq!(self.stored("own"), [1, 2, 3], "{}", self.name);
        if let Some(format) = self.format {
            assert_eq!(self.names("ls ~/own"), [format.package]);
        }
        let name = if self.name == "ostree" { "refs/heads/1.2.0".to_owned() } else { self.item(2) };
        if !self.offers("get", &format!("get ~/own {name}")) {
            return;
        }
        let expected = match (self.name, self.format) {
            (_, Some(format)) => Repository { mesh: self.mesh, format, name: "own" }.content(2, "own"),
            ("ostree", _) => std::fs::read(self.home().join("build").join(&name)).unwrap(),
            _ => b"2".to_vec(),
        };
        let written = self.json(&format!("get ~/own {name}"));
        let file =
            written["files"].as_array().unwrap().iter().find(|file| file["digest"] == oci::digest(&expected));
        let file = file.unwrap_or_else(|| panic!("{written}"));
        assert_eq!(std::fs::read(self.home().join(file["path"].as_str().unwrap())).unwrap(), expected);
        let by_path = self.attempt(&format!("get ~/own {} --to -", file["name"].as_str().unwrap()));
        assert_eq!(by_path.stdout, expected, "{by_path:?}");
        if self.name == "static" {
            std::fs::write(self.home().join("real"), "earlier").unwrap();
            let private: std::fs::Permissions = std::os::unix::fs::PermissionsExt::from_mode(0o100_600);
            std::fs::set_permissions(self.home().join("real"), private.clone()).unwrap();
            std::os::unix::fs::symlink("real", self.home().join("link")).unwrap();
            self.json(&format!("get ~/own {name} --to link"));
            assert!(self.home().join("link").is_symlink());
            assert_eq!(std::fs::read(self.home().join("real")).unwrap(), expected);
            assert_eq!(self.home().join("real").metadata().unwrap().permissions(), private);
            self.json(&format!("get ~/own {name} --to new/"));
            assert!(self.home().join("new").join(&name).is_file());
        }
    }

    fn promote_and_snapshot(&self) {
        if self.offers("promote", &format!("repo promote ~/own ~/prod {}", self.item(2))) {
            assert_eq!(self.stored("prod"), [2], "{}", self.name);
        }
        assert!(self.offers("snapshot", "repo snapshot ~/own ~/frozen"));
        assert_eq!(self.stored("frozen"), [1, 2, 3], "{}", self.name);
        assert_eq!(self.source("frozen"), "snapshot");
    }

    /// An upstream brings content, and `repo show` and `export` have its whole URL.
    async fn follow(&self) {
        let url = self.url();
        let more = match self.name {
            "image" => " --upstream-allow 127.0.0.1",
            "ostree" => " --option no_gpg_verify=true",
            _ => "",
        };
        assert!(self.offers("upstream", &format!("repo set ~/copy --upstream {url}{more}")));
        let is_mirror = ["yum", "ostree", "mirror"].contains(&self.name);
        assert_eq!(self.source("copy"), if is_mirror { "mirror" } else { "cache" }, "{}", self.name);
        if ["yum", "ostree"].contains(&self.name) {
            let over_own = self.attempt(&format!("repo set ~/prod --upstream {url}{more}"));
            assert!(String::from_utf8_lossy(&over_own.stderr).contains("another repository"), "{over_own:?}");
        }
        match (self.name, self.format) {
            _ if is_mirror => drop(self.run(&format!("{} sync ~/copy", self.name))),
            (_, Some(format)) => {
                let cache = Repository { mesh: self.mesh, format, name: "copy" };
                cache.listed().await;
                cache.fetch(2).await;
            }
            ("image", _) => drop(self.mesh.api("/v2/shop/copy/shop/own/manifests/1.2.0").await),
            _ => drop(self.mesh.api("/artifacts/static/copy/file/demo-1.2.0.tar").await),
        }
        let copy = if self.name == "image" { "copy/shop/own" } else { "copy" };
        self.mesh.until("the copy has a version", async || self.stored(copy).contains(&2)).await;
        // NuGet stores the directory of its index.
        let url = url.trim_end_matches("index.json").trim_end_matches('/');
        assert!(self.run("repo show ~/copy").contains(url), "{}", self.name);
        let exported = self.json("export");
        let ours =
            exported["repositories"].as_array().unwrap().iter().find(|one| one["name"] == self.long("copy"));
        assert!(
            ours.is_some_and(|ours| ours["upstream"]["url"].as_str().unwrap().contains(url)),
            "{exported}"
        );
    }

    fn include_wait_and_go_offline(&self) {
        if self.offers("include", "repo set ~/all --include ~/own") {
            assert_eq!(self.source("all"), "group");
            if let Some(format) = self.format {
                assert_eq!(self.names("ls ~/all"), [format.package], "{}", self.name);
                assert_eq!(self.stored("all"), self.stored("own"), "{}", self.name);
                assert_eq!(self.json("ls ~/all")["entries"][0]["member"], self.long("own"));
            }
        }
        if self.offers("immutable", "repo set ~/prod --immutable 1.*") {
            assert_eq!(self.attempt("package delete ~/prod 1.2.0").status.code(), Some(4));
        }
        if self.offers("minimum age", "repo set ~/copy --minimum-age 1h") {
            assert_eq!(self.json("repo show ~/copy")["settings"]["minimum_age_seconds"], 3600);
        }
        if self.offers("offline", "repo set ~/copy --offline") {
            assert_eq!(self.json("repo show ~/copy")["settings"]["offline"], true);
        }
    }

    fn set_up(&self) {
        let more = match self.name {
            "ostree" => " --no-gpg-verify --directory build",
            "apt" | "yum" => " --no-gpg-verify --directory .",
            _ => "",
        };
        let command = format!("setup ~/own{more}");
        if self.offers("setup", &command) {
            assert!(self.json(&command)["url"].as_str().unwrap().ends_with(&self.long("own")));
        }
    }

    /// The console offers what the core says of the name.
    async fn show_in_the_console(&self) {
        let resolved = self.mesh.api(&format!("/api/v1/content/name?repository={}/own", self.prefix())).await;
        assert_eq!(resolved["repository"], self.long("own"));
        for verb in
            "list get delete promote snapshot keep upstream include minimum_age offline guard".split(' ')
        {
            let is_declared = resolved["verbs"].as_array().unwrap().iter().any(|own| own == verb);
            assert_eq!(is_declared, self.has(&verb.replace('_', " ")), "{} {verb}", self.name);
        }
    }

    async fn keep_undo_and_delete(&self) {
        if self.offers("keep", "repo keep ~/own 2 --yes") {
            assert_eq!(self.json("repo keep ~/own")["keep"]["versions"], 2);
            self.run("repo keep ~/own 0 --yes");
            // Images have a grace period.
            if self.name != "image" {
                assert_eq!(self.stored("own"), [2, 3], "{}", self.name);
                self.run("gc --undo ~/own");
                self.mesh.until("the version is back", async || self.stored("own") == [1, 2, 3]).await;
            }
        } else {
            self.offers("keep", "gc --undo ~/own");
        }
        let deletion = format!("package delete ~/own {}", self.item(2));
        if self.offers("delete", &deletion) {
            assert_eq!(self.stored("own"), [1, 3], "{}", self.name);
            assert_eq!(self.attempt(&deletion).status.code(), Some(3), "{}", self.name);
        }
    }

    async fn block_and_guard(&self) {
        if self.name == "maven" {
            // No guard refuses a POM.
            self.mesh.put("/artifacts/maven/own/org/example/demo/1.3.0/demo-1.3.0.txt", "3").await;
        }
        let package = self.format.map_or("demo", |format| format.package);
        if self.name == "image" {
            assert!(self.offers("block", "block add image ~/own:1.3.0 --repo ~/own --reason bad"));
            assert_eq!(self.mesh.get("/v2/shop/own/manifests/1.3.0").await.status(), 403);
        } else if self
            .offers("block", &format!("block add {} {package} --repo ~/own --reason bad", self.name))
        {
            assert_eq!(
                self.attempt(&format!("get ~/own {}", self.item(3))).status.code(),
                Some(4),
                "{}",
                self.name
            );
        }
        let flags = match self.name {
            "image" => {
                std::fs::write(self.home().join("key"), rcgen::KeyPair::generate().unwrap().public_key_pem())
                    .unwrap();
                "--refuse critical --scanner key"
            }
            "apt" | "helm" | "yum" => "--refuse critical --ecosystem Debian:12",
            _ => "--refuse critical",
        };
        if self.offers("guard", &format!("repo set ~/copy {flags}")) {
            assert!(self.run("repo show ~/copy").contains("critical"), "{}", self.name);
        }
    }
}

// === how the test speaks to a kind ===

impl Kind<'_> {
    /// Whether the manual says that the kind has the verb.
    fn has(&self, verb: &str) -> bool {
        let text = page("formats/repositories");
        let row = text.lines().find(|line| line.starts_with(&format!("| {verb} |"))).unwrap();
        let lacking = row.rsplit('|').nth(1).unwrap();
        !lacking.split(',').any(|kind| kind.trim() == self.name)
    }

    /// Runs the command of a cell, and returns whether it has worked.
    #[track_caller]
    fn offers(&self, verb: &str, command: &str) -> bool {
        if self.has(verb) {
            self.run(command);
            return true;
        }
        let output = self.attempt(command);
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!((output.status.code(), said.lines().count()), (Some(1), 1), "{command}: {said}");
        assert!(said.split([' ', ',']).any(|word| word == self.name), "{command}: {said}");
        false
    }

    fn prefix(&self) -> &str {
        if self.name == "image" { "shop" } else { self.name }
    }

    fn long(&self, name: &str) -> String {
        if self.name == "image" { format!("shop/{name}") } else { format!("artifacts/{}/{name}", self.name) }
    }

    fn home(&self) -> std::path::PathBuf {
        self.mesh.path(format!("client-{}", self.name))
    }

    /// A version as commands take it.
    fn item(&self, minor: u8) -> String {
        match (self.name, self.format) {
            ("yum", _) => format!("demo@1.{minor}.0-1"),
            (_, Some(format)) => format!("{}@{}1.{minor}.0", format.package, format.version_prefix),
            ("image" | "ostree", _) => format!("1.{minor}.0"),
            _ => format!("demo-1.{minor}.0.tar"),
        }
    }

    /// An upstream with the three versions.
    fn url(&self) -> String {
        let path = match (self.name, self.format) {
            (name, Some(format)) => format!("/artifacts/{name}/own/{}", format.root),
            ("image", _) => String::new(),
            ("ostree", _) => "/artifacts/ostree/own/repo".to_owned(),
            ("mirror", _) => "/artifacts/static/tree/file/".to_owned(),
            _ => "/artifacts/static/own/file/".to_owned(),
        };
        self.mesh.base() + &path
    }

    /// The versions that `ls` shows.
    #[track_caller]
    fn stored(&self, repository: &str) -> Vec<u8> {
        let inside = if self.name == "ostree" {
            "refs/heads"
        } else {
            self.format.map_or("", |format| format.package)
        };
        let names = self.names(&format!("ls ~/{repository} {inside}"));
        (1..=3).filter(|minor| names.iter().any(|name| name.contains(&format!("1.{minor}.0")))).collect()
    }

    #[track_caller]
    fn source(&self, repository: &str) -> Value {
        let all = self.json("ls");
        let ours = all["repositories"]
            .as_array()
            .unwrap()
            .iter()
            .find(|one| one["repository"] == self.long(repository));
        let ours = ours.unwrap_or_else(|| panic!("{} is not in {all}", self.long(repository)));
        assert_eq!(ours["kind"], self.name);
        ours["source"].clone()
    }

    #[track_caller]
    fn names(&self, command: &str) -> Vec<String> {
        let answer = self.json(command);
        answer["entries"]
            .as_array()
            .unwrap()
            .iter()
            .map(|one| one["name"].as_str().unwrap().to_owned())
            .collect()
    }

    #[track_caller]
    fn json(&self, command: &str) -> Value {
        serde_json::from_str(&self.run(&format!("{command} --output json"))).unwrap()
    }

    #[track_caller]
    fn run(&self, command: &str) -> String {
        let output = self.attempt(command);
        assert!(output.status.success(), "{}: {command}: {output:?}", self.name);
        String::from_utf8(output.stdout).unwrap()
    }

    /// `~` stands for the first component of the kind's names. Without a variable of the machine, `setup` writes only
    /// below the test's directory.
    fn attempt(&self, words: &str) -> std::process::Output {
        let mut command = self.mesh.command();
        command.env_clear().env("GOSSAMER_ADDRESS", self.mesh.base()).env("HOME", self.home());
        tool::output(
            command.args(words.replace('~', self.prefix()).split_whitespace()).current_dir(self.home()),
        )
    }
}
