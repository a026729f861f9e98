//! The formats on the shared host, each with its clients on a private core behind nginx, with an access token.

mod advisories;
mod apt;
mod cargo;
mod files;
mod gems;
mod go;
mod groups;
mod guides;
mod helm;
mod host;
mod importing;
mod indexes;
mod maven;
mod npm;
mod nuget;
mod outages;
mod parts;
mod pasted;
mod pypi;
mod refusals;
mod templates;

use gossamer_tests::process::Process;

use super::manual::{blocks, steps};
use super::{HOST, World};

const URL: &str = "https://registry.example.org";

impl World {
    /// The core at `URL`, behind the manual's nginx, which also serves `www` as https://mirror.example.org and logs those
    /// requests to `mirror.log`. `gossamer` and `$TOKEN` have an access token of `ada`.
    pub(super) fn with_packages(self, settings: &str, plugins: &[&str]) -> Self {
        let mut world =
            self.with_core(&format!("{}\n{settings}", blocks("operating/reverse-proxy", "toml")), plugins);
        let core = blocks("operating/reverse-proxy", "nginx").replace("server 127.0.0.1:5010", "#");
        let mirror = "server { listen 443 ssl; server_name mirror.example.org; root www; access_log mirror.log;
            ssl_certificate server.crt; ssl_certificate_key server.key; if (-f $document_root/down) { return 503; }
            location /v2/ { error_page 404 @unknown; } location @unknown { return 404 '{}'; } }";
        world.processes.push(world.nginx(HOST, &format!("{core}\n{mirror}")));
        world.sh(&format!(
            "gossamer access-token create tests --repositories '**' --rights pull,push,delete,configure >token
            gossamer login {URL} --token-file token; echo export TOKEN=$(cat token) CURL_CA_BUNDLE=$HOME/ca.crt >>env"
        ));
        world
    }

    /// Another instance of a bundled plugin, with an empty disk.
    fn replica(&self, plugin: &str, name: &str) -> Process {
        self.sh(&format!(
            "GOSSAMER_TOKEN_FILE=admin.token gossamer token create --plugin {plugin} >{name}.token"
        ));
        let run =
            format!(". ./env\nexec gossamer plugin run {plugin} --data {name}-data --join-file {name}.token");
        self.start(HOST, &format!("{name}.log"), &run)
    }
}
