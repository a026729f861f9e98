//! Each format with its real clients and real upstreams, on a host of its own on which `mirror.example.org` is loopback.

mod audit;
mod bindings;
mod cache;
mod deleting;
mod flatpak;
mod guards;
mod image_groups;
mod image_hosts;
mod images;
mod immutable;
mod import;
mod keys;
mod lifecycle;
mod manual;
mod operating;
mod outgoing;
mod packages;
mod promises;
mod restore;
mod scans;
mod sessions;
mod signatures;
mod syncs;
mod tokens;
mod trees;
mod unreliable;
mod yum;

use std::ops::Deref;

use gossamer_tests::process::Process;
use gossamer_tests::python::{self, Distribution};
use gossamer_tests::rpms::Rpm;
use gossamer_tests::site::Site;
use gossamer_tests::tool;

use crate::PROGRAMS;

const HOST: &str = "host";

/// The core, for clients that take a password in the URL.
const CORE: &str = "http://ada:a-long-password@127.0.0.1:5000";

const UNRELIABLE: &str = "http://127.0.0.1:8001";

const TLS: &str = "tls: { certificate: server.crt, key: server.key }";

/// Of `a-long-password`, as `gossamer user create` would store it.
const HASH: &str =
    "$argon2id$v=19$m=19456,t=2,p=1$Z29zc2FtZXItZm9ybWF0cw$K7Uu1sdPUg9r5WXP3ZZc9zQloAJ+ANCkc/8FQBkKi5o";

/// For `gossamer apply`: anybody may pull.
const PUBLIC: &str =
    "[[rules]]\nname = 'public'\nprincipals = ['anonymous']\nrepositories = ['**']\nactions = ['pull']\n";

/// For `gossamer apply`: a user with the password of all others.
fn user(name: &str, groups: &[&str]) -> String {
    format!("[[users]]\nname = '{name}'\ngroups = {groups:?}\npassword_hash = '{HASH}'\n")
}

/// A host, and what runs on it.
struct World {
    processes: Vec<Process>,
    site: Site,
}

impl Deref for World {
    type Target = Site;

    fn deref(&self) -> &Site {
        &self.site
    }
}

impl World {
    /// With an authority, and a certificate of it for the upstreams. Clients keep their state in the host's directory.
    fn new(programs: &[&str]) -> Option<Self> {
        for program in ["jq", "openssl", "socat", "python3"].iter().chain(programs) {
            tool::find(program)?;
        }
        let world = Self { processes: Vec::new(), site: Site::of(PROGRAMS.gossamer, &[HOST])? };
        world
            .name(&["mirror.example.org", "registry.example.org"].map(|name| (name, "127.0.0.1".to_owned())));
        world.write_secrets(HOST);
        world.write("env", "export SSL_CERT_FILE=$HOME/ca.crt GOSSAMER_EGRESS_ALLOW=127.0.0.1\n");
        world.sh("mkdir www; openssl req -x509 -CA ca.crt -CAkey ca.key -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=upstream \
            -addext subjectAltName=DNS:mirror.example.org,DNS:registry.example.org -addext basicConstraints=CA:FALSE -keyout server.key -out server.crt");
        world.wrap("dnf", "--installroot=$HOME/${ROOT:-root} --releasever=9 --setopt=reposdir=/dev/null '--disableplugin=*'");
        world.wrap("podman", "--root $HOME/podman --runroot $HOME/run --tmpdir $HOME/tmp --storage-driver vfs --cgroup-manager cgroupfs --events-backend none");
        world.write(".config/containers/policy.json", r#"{"default":[{"type":"insecureAcceptAnything"}]}"#);
        Some(world)
    }

    fn wrap(&self, program: &str, options: &str) {
        self.write(
            format!("bin/{program}"),
            format!("#!/bin/sh\nexec /usr/bin/{program} {options} \"$@\"\n"),
        );
        self.sh(&format!("chmod +x bin/{program}"));
    }

    /// Puts pip and twine on the path. pip installs into `installed`.
    fn with_python(self) -> Option<Self> {
        for name in ["pip", "twine"] {
            std::os::unix::fs::symlink(python::program(name)?.get_program(), self.path("bin").join(name))
                .unwrap();
        }
        self.sh("echo 'export PIP_TARGET=$HOME/installed PIP_CONFIG_FILE=/dev/null PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_NO_CACHE_DIR=1' >>env");
        Some(self)
    }

    /// Starts a server, and waits until it listens.
    fn listen(&self, name: &str, port: u16, command: &str) -> Process {
        let process = self.start(HOST, &format!("{name}.log"), &format!(". ./env\nexec {command}"));
        self.eventually(&format!("ss -Hltn 'sport = {port}' | grep -q ."));
        process
    }

    /// `www` at https://mirror.example.org, and without TLS at port 8000.
    fn with_web(mut self) -> Self {
        self.processes.push(self.listen("web", 8000, "python3 -m http.server -b 127.0.0.1 -d www 8000"));
        self.processes.push(self.listen("tls", 443, "socat openssl-listen:443,reuseaddr,fork,backlog=64,cert=server.crt,key=server.key,verify=0 tcp:127.0.0.1:8000"));
        self
    }

    /// `www` as the module `pub`, and for the user `bob` as `private`.
    fn with_rsync(mut self) -> Self {
        let (www, secrets) = (self.path("www"), self.path("rsync.secrets"));
        let (www, secrets) = (www.display(), secrets.display());
        let modules = format!(
            "[pub]\npath = {www}\n[private]\npath = {www}\nauth users = bob\nsecrets file = {secrets}\n"
        );
        self.write(
            "rsyncd.conf",
            format!("use chroot = no\nmunge symlinks = no\nlog file = /dev/stderr\n{modules}"),
        );
        self.sh("echo bob:the-secret >rsync.secrets; chmod 600 rsync.secrets");
        self.processes.push(self.listen("rsync", 873, "rsync --daemon --no-detach --config rsyncd.conf"));
        self
    }

    /// docker-registry at https://registry.example.org. It logs each request.
    fn registry(&self, more: &str) -> Process {
        let storage = "storage: { filesystem: { rootdirectory: registry }, delete: { enabled: true } }";
        self.write("registry.yaml", format!("version: 0.1\nlog: {{ level: error }}\n{storage}\nhttp: {{ addr: '127.0.0.1:443', {TLS} }}\n{more}"));
        self.listen("registry", 443, "docker-registry serve registry.yaml")
    }

    /// An upstream at `UNRELIABLE`, in front of a registry and of port 8000. Its fixture says how to steer it.
    fn unreliable(&self, registry: &str) -> Process {
        let fixture = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/unreliable.py");
        self.listen("unreliable", 8001, &format!("python3 {fixture} {registry} http://127.0.0.1:8000"))
    }

    /// A private core with these settings and plugins. `ada` may do everything and is logged in; `bob` may pull, and
    /// `sam`, if a test adds that account, and robots may also push.
    fn with_core(self, settings: &str, plugins: &[&str]) -> Self {
        self.with_resources(settings, "", plugins)
    }

    /// Like [`with_core`](Self::with_core), with these further tables for `gossamer apply`.
    fn with_resources(mut self, settings: &str, resources: &str, plugins: &[&str]) -> Self {
        let rule = |name: &str, principals: &[&str], actions: &[&str]| {
            format!(
                "[[rules]]\nname = '{name}'\nprincipals = {principals:?}\nrepositories = ['**']\nactions = {actions:?}\n"
            )
        };
        let own = [
            user("ada", &[]),
            user("bob", &[]),
            rule(
                "owners",
                &["user/ada"],
                &["pull", "push", "create", "update", "delete", "list", "configure"],
            ),
            rule("readers", &["user/bob"], &["pull"]),
            rule("writers", &["user/sam", "robot/*"], &["pull", "push"]),
        ];
        self.write("resources.toml", own.concat() + resources);
        let access = "access.admin_token_file = 'admin.token'";
        let listeners = "mesh_listen = '127.0.0.1:5001'\ncluster.listen = '127.0.0.1:5002'";
        self.write(
            "core.toml",
            format!("mesh = 'test'\ndata = {:?}\n{listeners}\n{access}\n{settings}", self.path("core")),
        );
        self.write("password", "a-long-password\n");
        self.processes.push(self.listen("core", 5000, "gossamer core --config core.toml"));
        self.eventually("gossamer login --token-file admin.token");
        self.sh("gossamer apply -f resources.toml");
        for plugin in plugins {
            self.sh(&format!("gossamer token create --plugin {plugin} >{plugin}.token"));
            let run = format!(
                ". ./env\nexec gossamer plugin run {plugin} --data {plugin}-data --join-file {plugin}.token"
            );
            self.processes.push(self.start(HOST, &format!("{plugin}.log"), &run));
        }
        plugins.iter().for_each(|plugin| self.until_instances(HOST, plugin, 1));
        self.sh("gossamer login --user ada --password-file password");
        self
    }

    /// The content at a path of the core, after redirects.
    #[track_caller]
    fn get(&self, path: &str) -> String {
        self.sh(&format!("curl -fsSL '{CORE}{path}'"))
    }

    fn status(&self, options: &str, path: &str) -> String {
        self.sh(&format!("curl -so /dev/null -w '%{{http_code}}' {options} '{CORE}{path}'"))
    }

    /// Pushes a manifest as `ada`.
    #[track_caller]
    fn put_manifest(&self, repository: &str, reference: &str, manifest: &serde_json::Value) {
        self.write("manifest.json", manifest.to_string());
        let content_type = manifest["mediaType"].as_str().unwrap();
        self.sh(&format!(
            "curl -sS --fail-with-body -H 'Content-Type: {content_type}' -T manifest.json {CORE}/v2/{repository}/manifests/{reference} >&2"
        ));
    }

    /// The lines of the cores' logs with this message.
    fn logged(&self, message: &str) -> Vec<serde_json::Value> {
        let logs = self.sh("cat core*.log");
        let lines = logs.lines().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
        lines.filter(|line| line["message"] == message).collect()
    }

    /// Writes a package into a directory.
    fn rpm(&self, directory: &str, name: &str, version: &str) {
        let rpm = Rpm::new(name, version);
        self.write(format!("{directory}/{}", rpm.file()), &rpm.content);
    }

    fn wheel(&self, directory: &str, name: &str, version: &str) {
        Distribution::wheel(name, version, &[]).write_to(&self.path(directory));
    }

    /// A key in `upstream.asc`, and a repository in `www/ostree` with two commits that it has signed.
    fn signed_ostree(&self) {
        // With ~/.gnupg, all tests would share the agent in /run/user.
        self.sh("echo 'export GNUPGHOME=$HOME/gpg' >>env");
        self.sh("mkdir -m 700 $GNUPGHOME; gpg --batch --passphrase '' --quick-generate-key os@example.org rsa2048 sign never
            gpg --armor --export >upstream.asc
            ostree init --repo=www/ostree --mode=archive; mkdir -p os/usr/bin os/empty; ln -s usr/bin os/bin; head -c 300000 /dev/urandom >os/usr/bin/big
            for version in 1 2; do echo $version >os/version; ostree commit --repo=www/ostree -b linux/stable --gpg-sign=os@example.org os; done
            ostree summary --repo=www/ostree -u; gpgconf --kill gpg-agent");
    }
}
