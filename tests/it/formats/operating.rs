//! The commands on the pages for operators, as they are printed, on a registry that `init` has set up.

mod content;
mod guards;
mod machines;
mod plugins;
mod settings;

use gossamer_test_stores::packages::{npm_publish, npm_tarball};
use gossamer_tests::process::Process;

use super::{HOST, World};

const URL: &str = "https://registry.example.org:5000";

/// `ask PATH` is curl as `ada`. `image NAME:TAG` pushes an image of its own, and prints its digest.
const SHELL: &str = r#"
export COSIGN_PASSWORD=a-long-password
ask() { path=$1; shift; curl -sS --fail-with-body -u ada:a-long-password "$@" "https://registry.example.org:5000/$path"; }
image() { echo "$1" >note; tar cf note.tar note; crane append -f note.tar -t registry.example.org:5000/$1 | cut -d@ -f2; }
"#;

/// `hook` has a webhook's signature, and then the text that it signs.
const LOG_FORMATS: &str = "
log_format plain '$remote_user $request $host $status';
log_format hook escape=none '$http_webhook_signature $http_webhook_id.$http_webhook_timestamp.$request_body';
";

impl World {
    /// A host on which no registry runs yet.
    fn of_operator(programs: &[&str]) -> Option<Self> {
        let world = Self::new(&[&["crane", "unshare"], programs].concat())?;
        world.write("env", format!("export SSL_CERT_FILE=$HOME/trusted.crt{SHELL}"));
        // A core that listens on every interface finds its address by this route.
        world.sh("ip route replace default dev eth0; cp ca.crt trusted.crt; echo a-long-password >password");
        Some(world)
    }

    /// Serves `depot` at `URL`, with these further tables in `core.toml` and the team `shop`. The administrator `ada` is logged in.
    fn with_depot(mut self, plugins: &[&str], tables: &str) -> Self {
        self.sh(&format!(
            "gossamer init depot --user ada --password-file password --host registry.example.org --plugins '{}'
            cat depot/tls.pem >>trusted.crt",
            plugins.join(",")
        ));
        self.write("depot/core.toml", self.read("depot/core.toml") + tables);
        self.processes.push(self.serve("gossamer serve depot"));
        self.sh(&format!(
            "gossamer login {URL} --user ada --password-file password; gossamer team create shop
            crane auth login registry.example.org:5000 -u ada -p a-long-password"
        ));
        self
    }

    /// Runs a command until the test ends it, and waits for its formats.
    fn serve(&self, command: &str) -> Process {
        self.write("serve.log", "");
        let serving = self.start(HOST, "serve.log", &format!(". ./env\nexec {command}"));
        self.eventually("grep 'formats ready' serve.log");
        serving
    }

    /// Runs commands, which must succeed and print all of these texts.
    #[track_caller]
    fn prints(&self, script: &str, texts: &[&str]) -> String {
        let said = self.sh(&format!("exec 2>&1\n{script}"));
        println!("$ {script}\n{said}\n");
        assert!(texts.iter().all(|text| said.contains(text)), "{script}: expected {texts:?} in: {said}");
        said
    }

    /// Runs a command at a terminal, and agrees when it asks.
    #[track_caller]
    fn confirms(&self, command: &str) {
        self.write("asking.sh", command);
        self.prints("echo y | timeout 60 script -qec 'sh -e asking.sh' /dev/null", &["[y/N]"]);
    }

    /// Publishes a version to a repository of npm.
    fn publish(&self, repository: &str, name: &str, version: &str) {
        self.write("published.json", npm_publish(name, version, &npm_tarball(name, version, "")).to_string());
        self.sh(&format!("ask artifacts/npm/{repository}/{name} -X PUT --json @published.json"));
    }

    /// Serves `www` under these names at a private address, with more settings of nginx, and logs to `servers.log`.
    fn with_servers(mut self, names: &[&str], more: &str) -> Self {
        let own = ("registry.example.org", "127.0.0.1".to_owned());
        self.name(&Vec::from_iter(names.iter().map(|name| (*name, "10.1.0.1".to_owned())).chain([own])));
        self.sh(&format!(
            "ip address add 10.1.0.1/32 dev lo
            openssl req -x509 -CA ca.crt -CAkey ca.key -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=mock \
                -addext subjectAltName=DNS:{} -addext basicConstraints=CA:FALSE -keyout server.key -out server.crt",
            names.join(",DNS:")
        ));
        let tls = "listen 443 ssl; ssl_certificate server.crt; ssl_certificate_key server.key;";
        let server = format!("server {{ {tls} root www; access_log servers.log plain; {more} }}");
        self.processes.push(self.nginx(HOST, &format!("{LOG_FORMATS}{server}")));
        self
    }
}
