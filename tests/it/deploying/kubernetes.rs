//! The chart in a real control plane. No kubelet runs, so the test starts the containers' processes, each with the
//! arguments, variables, files and user of its pod.

use base64::Engine as _;
use gossamer_tests::process::Process;
use gossamer_tests::site::Site;
use serde_json::Value;

use super::{CONFIG, CURL, site};
use crate::manual::blocks;

pub(super) const API: &str = "api";

const VALUES: &str = "
plugins: { static: { replicas: 1 }, yum: null, pypi: null }
sidecars:
  notes:
    image: notes:1
    command: [/usr/bin/python3, /run/image/plugin.py]
    replicas: 1
    mesh: { version: 1.0.0, media_types: [application/vnd.notes.v1], events: /events }
";

const APPLY: &str =
    "apply: { rules: [{ name: public, principals: [anonymous], repositories: ['**'], actions: [pull] }] }";

const SHARED: &str = "
core:
  replicas: 3
  postgres: { url: 'postgresql://gossamer@db.test/gossamer', secret: shared, caSecret: shared }
  objects: { url: 's3://artifacts/gossamer', options: { region: eu-central-1, allow_http: true }, secret: shared }
  tlsSecret: shared
  config: '[gateway]'
";

pub(super) fn control_plane(site: &Site) -> [Process; 3] {
    let ip = site.net.address(API);
    site.run(API, "openssl genrsa -out sa.key 2048; echo $(cat admin.token),admin,1,system:masters >tokens");
    let etcd = site.start(API, "etcd.log", "exec etcd --data-dir etcd --unsafe-no-fsync --log-level warn");
    let server = format!(
        "exec kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir certs --advertise-address {ip} --secure-port 443 \
         --token-auth-file tokens --authorization-mode RBAC --allow-privileged --service-cluster-ip-range 10.79.0.0/24 \
         --service-account-key-file sa.key --service-account-signing-key-file sa.key \
         --service-account-issuer https://kubernetes.default.svc.cluster.local"
    );
    let server = site.start(API, "apiserver.log", &server);
    site.until(API, &format!("curl -sf --cacert certs/apiserver.crt -H \"Authorization: Bearer $(cat admin.token)\" https://{ip}/readyz"));
    site.run(API, &format!(
        "kubectl config set-cluster test --server https://{ip} --certificate-authority certs/apiserver.crt
         kubectl config set-credentials admin --token $(cat admin.token)
         kubectl config set-context test --cluster test --user admin --namespace shop; kubectl config use-context test
         kubectl create namespace shop; kubectl label namespace shop pod-security.kubernetes.io/enforce=restricted"
    ));
    let controllers = "exec kube-controller-manager --kubeconfig .kube/config --leader-elect=false --secure-port 0 \
                       --flex-volume-plugin-dir flex --root-ca-file certs/apiserver.crt \
                       --controllers deployment,job,replicaset,statefulset,serviceaccount,root-ca-cert-publisher";
    [site.start(API, "controllers.log", controllers), server, etcd]
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The first pod of a component of a release, once its controller has created it and Pod Security has admitted it.
fn pod(site: &Site, release: &str, component: &str) -> Value {
    let labels = format!("app.kubernetes.io/instance={release},app.kubernetes.io/component={component}");
    let get = format!("kubectl get pods -l {labels} -o json | jq -ne 'input | .items[0]'");
    site.until(API, &get);
    site.json(API, &get)
}

/// Fills `directory` from a source of a volume.
fn fill(site: &Site, pod: &Value, source: &Value, directory: &str) {
    if let Some(token) = source.get("serviceAccountToken") {
        let audience =
            token.get("audience").map(|audience| format!("--audience {audience}")).unwrap_or_default();
        let bound = format!("--bound-object-kind Pod --bound-object-name {}", pod["metadata"]["name"]);
        let created = site.run(
            API,
            &format!("kubectl create token {} {audience} {bound}", pod["spec"]["serviceAccountName"]),
        );
        site.write(format!("{directory}/{}", text(&token["path"])), created);
    }
    for (kind, of) in ["secret", "configMap"].into_iter().filter_map(|kind| Some((kind, source.get(kind)?))) {
        let name = of.get("secretName").unwrap_or(&of["name"]);
        let object = site.json(API, &format!("kubectl get {} {name} -o json", kind.to_lowercase()));
        let is_wanted =
            |key: &str| of.get("items").is_none_or(|items| list(items).iter().any(|item| item["key"] == key));
        for (key, value) in object["data"].as_object().unwrap().iter().filter(|(key, _)| is_wanted(key)) {
            let decoded = || base64::engine::general_purpose::STANDARD.decode(text(value)).unwrap();
            site.write(
                format!("{directory}/{key}"),
                if kind == "secret" { decoded() } else { text(value).into() },
            );
        }
    }
    for source in list(&source["projected"]["sources"]) {
        fill(site, pod, source, directory);
    }
}

/// Prepares the volumes of a pod in the directory `host`, as a kubelet does for `fsGroup` at every start.
fn mount(site: &Site, host: &str, pod: &Value) {
    for volume in list(&pod["spec"]["volumes"]) {
        let directory = format!("{host}/{}", text(&volume["name"]));
        std::fs::create_dir_all(site.path(&directory)).unwrap();
        fill(site, pod, volume, &directory);
    }
    let group = &pod["spec"]["securityContext"]["fsGroup"];
    site.run(
        host,
        &format!(
            "chgrp -R {group} {host}; chmod -R g+rwX,o= {host}/*; find {host} -type d -exec chmod g+s {{}} +"
        ),
    );
}

/// The script that runs a container of `pod` on `host`.
fn script(site: &Site, host: &str, pod: &Value, container: &Value) -> String {
    let mut script = "mount -t tmpfs none /run; mount -t tmpfs none /var/lib; mkdir /run/image; mount --bind image /run/image
                      mkdir /run/bin; touch /run/bin/gossamer; mount --bind bin/gossamer /run/bin/gossamer; PATH=/run/bin:$PATH\n".to_owned();
    // /tmp comes last, because the volumes are there.
    let mut mounts = list(&container["volumeMounts"]).to_vec();
    mounts.sort_by_key(|mount| mount["mountPath"] == "/tmp");
    for mount in mounts {
        let (path, mode) = (&mount["mountPath"], if mount["readOnly"] == true { "ro" } else { "rw" });
        script += &format!("mkdir -p {path}; mount --bind -o {mode} {host}/{} {path}\n", mount["name"]);
    }
    let ip = site.net.address(host).to_string();
    for variable in list(&container["env"]) {
        script += &format!(
            "export {}='{}'\n",
            text(&variable["name"]),
            text(&variable["value"]).replace("$(POD_IP)", &ip)
        );
    }
    let words = list(&container["command"]).iter().chain(list(&container["args"])).map(ToString::to_string);
    let (words, who) =
        (words.collect::<Vec<_>>().join(" ").replace('$', "\\$"), &pod["spec"]["securityContext"]);
    let entry = if container.get("command").is_some() { "" } else { "gossamer" };
    format!(
        "{script}cd /; exec setpriv --reuid {} --regid {} --clear-groups --no-new-privs {entry} {words}",
        who["runAsUser"], who["runAsGroup"]
    )
}

/// Starts the containers of `pod`, and waits until its readiness probe holds.
fn run(site: &Site, host: &str, pod: &Value) -> Vec<Process> {
    mount(site, host, pod);
    let containers = list(&pod["spec"]["initContainers"]).iter().chain(list(&pod["spec"]["containers"]));
    let start = |container: &Value| {
        site.start(
            host,
            &format!("{host}-{}.log", text(&container["name"])),
            &script(site, host, pod, container),
        )
    };
    let processes = containers.map(start).collect();
    let main = &pod["spec"]["containers"][0];
    for probe in ["livenessProbe", "readinessProbe"].map(|probe| &main[probe]["httpGet"]) {
        let port = list(&main["ports"]).iter().find(|port| port["name"] == probe["port"]).unwrap();
        site.until(
            API,
            &format!(
                "curl -sS --fail-with-body {}:{}{}",
                site.net.address(host),
                port["containerPort"],
                text(&probe["path"])
            ),
        );
    }
    processes
}

/// Runs the pod of the hook to its end, and returns what it has printed.
fn run_hook(site: &Site) -> String {
    let hook = pod(site, "depot", "secrets");
    mount(site, "notes", &hook);
    let printed = site.run("notes", &script(site, "notes", &hook, &hook["spec"]["containers"][0]));
    end_hook(site, &hook);
    printed
}

fn end_hook(site: &Site, hook: &Value) {
    let succeeded = r#"--subresource status -p '{"status": {"phase": "Succeeded"}}'"#;
    site.run(API, &format!("rm -r notes; kubectl patch pod {} {succeeded}", hook["metadata"]["name"]));
}

/// Upgrades the release to one with the value `apply`, whose hook starts before the core does.
fn run_core_and_apply(site: &Site, install: &str) -> Vec<Process> {
    site.write("apply.yaml", APPLY);
    let mut helm = site.start(API, "helm.log", &format!("exec {install} -f apply.yaml"));
    let hook = pod(site, "depot", "apply");
    mount(site, "notes", &hook);
    assert!(!site.path("notes/admin/password").exists());
    let mut applying =
        site.start("notes", "apply.log", &script(site, "notes", &hook, &hook["spec"]["containers"][0]));
    site.until(API, "grep depot.shop.svc:5000 apply.log");
    let running = run(site, "core", &pod(site, "depot", "core"));
    assert!(applying.wait().success(), "{}", site.read("apply.log"));
    end_hook(site, &hook);
    assert!(helm.wait().success(), "{}", site.read("helm.log"));
    running
}

/// The manual's steps for a release whose `core.toml` has a rule. The core is stopped.
fn upgrade_from_0_4_0(site: &Site, install: &str) {
    let [_, _, _, describe, start] = blocks("operating/kubernetes");
    site.run(API, &(describe + &start));
    let upgrade = site.json(API, "kubectl get pod depot-upgrade -o json");
    mount(site, "core", &upgrade);
    let rule = "[[access.rules]]\nprincipals = ['group/old']\nactions = ['observe']";
    site.write("core/config/core.toml", format!("{}\n{rule}\n", site.read("core/config/core.toml")));
    let script = script(site, "core", &upgrade, &upgrade["spec"]["containers"][0]);
    let said = site.run("core", &format!("({script}) 2>&1 || echo exits with $?"));
    assert!(said.contains("access.rules") && said.ends_with("exits with 6"), "{said}");
    site.run(API, &format!("kubectl delete pod depot-upgrade; {install}"));
}

#[test]
fn the_chart_installs_and_what_it_renders_joins_with_the_tokens_of_its_pods() {
    let programs =
        ["etcd", "kube-apiserver", "kube-controller-manager", "kubectl", "helm", "python3", "setpriv"];
    let Some(site) = site(&[API, "core", "static", "notes"], &programs) else { return };
    let address = |host| site.net.address(host).to_string();
    site.name(&[
        ("kubernetes.default.svc", address(API)),
        ("depot-mesh.shop.svc depot.shop.svc", address("core")),
    ]);
    let _control_plane = control_plane(&site);
    site.run(API, "gossamer plugin new notes --language python --path image");
    site.write("values.yaml", VALUES);
    let install = format!(
        "helm upgrade --install depot {CONFIG}/helm -f values.yaml --set-file sidecars.notes.policy=image/policy.rego"
    );
    let secrets = || site.run(API, "kubectl get secret depot-ca depot-admin -o 'jsonpath={..data}'");
    site.run(API, &format!("helm lint --strict {CONFIG}/helm"));
    std::thread::scope(|scope| {
        scope.spawn(|| site.run(API, &install));
        assert_eq!(run_hook(&site), "Created the Secret depot-ca.\nCreated the Secret depot-admin.");
    });
    let first = secrets();
    site.run(API, &install);
    // As Argo CD does, on Secrets that an older chart has rendered.
    site.run(API, &format!(
        "kubectl annotate secret depot-ca argocd.argoproj.io/sync-options-; kubectl delete pods -l job-name=depot-secrets
         helm template depot {CONFIG}/helm --kube-version 1.34.0 -s templates/secrets.yaml | kubectl apply -f -"
    ));
    assert_eq!(run_hook(&site), "Kept the Secret depot-ca.\nKept the Secret depot-admin.");
    site.run(API, "kubectl get secret depot-ca -o yaml | grep Prune=false");
    assert_eq!(secrets(), first, "an upgrade has replaced the root or the token");

    let running = run_core_and_apply(&site, &install);
    let [files, notes] = ["plugin-static", "plugin-notes"].map(|component| pod(&site, "depot", component));
    let (_files, mut sidecar) = (run(&site, "static", &files), run(&site, "notes", &notes));
    assert!(!site.path("notes/join/tls.key").exists());
    site.run(API, "kubectl get secret depot-admin -o 'jsonpath={.data.token}' | base64 -d >admin.token");
    site.run(API, &format!(
        "kubectl get secret depot-admin -o 'jsonpath={{.data.password}}' | base64 -d >temporary; echo a-long-password >new
         gossamer login http://{}:5000 --user admin --password-file temporary --new-password-file new; gossamer team create shop",
        address("core")
    ));
    let url = format!("{}:5000/artifacts", address("core"));
    site.run(
        API,
        &format!("{CURL} -X PUT -d one {url}/static/docs/file/a; {CURL} -X PUT -d three {url}/notes/docs/a"),
    );
    assert_eq!(site.run(API, &format!("curl -sf {url}/static/docs/file/a {url}/notes/docs/a")), "onethree");
    site.until(API, "grep 'has 5 bytes' notes-program.log");
    site.run("notes", "curl -sf $(cat notes/shared/registry)/v2/artifacts/notes/docs/files/tags/list");

    // The token of one plugin's pod does not let it join as another.
    let stolen = script(&site, "static", &files, &files["spec"]["containers"][0])
        .replace("\"static\"", "yum --data /tmp/other");
    let said = site.fails("static", &stolen.replace(":5003", ":0"));
    assert!(said.contains("join.rules has none for the issuer kubernetes and plugin/yum"), "{said}");
    drop(running);
    upgrade_from_0_4_0(&site, &install);
    let _core = run(&site, "core", &pod(&site, "depot", "core"));
    site.run(API, &format!("{CURL} {}:5000/api/v1/rules | grep group/old", address("core")));
    site.until(API, &format!("{CURL} -X PUT -d two {url}/notes/docs/b"));
    assert!(sidecar[1].stop().success() && sidecar[0].is_running());
    several_cores(&site);
    every_feature(&site);
}

/// The API server and Pod Security admit all objects, and the pod of a backup.
fn every_feature(site: &Site) {
    site.run(API, &format!("helm install full {CONFIG}/helm --no-hooks -f {}", super::chart::EVERYTHING));
    site.run(API, "kubectl get ingress full; kubectl create job now --from cronjob/full-backup");
    for component in ["core", "backup", "plugin-jobs", "plugin-notes"] {
        let spec = &pod(site, "full", component)["spec"];
        assert_eq!(spec["nodeSelector"]["pool"], "1000000", "{component}");
        assert!(list(&spec["volumes"]).iter().any(|volume| volume["name"] == "extra"), "{component}");
    }
}

fn several_cores(site: &Site) {
    let helm = format!("helm install many {CONFIG}/helm --set caSecret=depot-ca,adminSecret=depot-admin");
    assert!(site.fails(API, &format!("{helm} --set core.replicas=2")).contains("several cores need"));
    assert!(site.fails(API, &format!("{helm} --set core.replica=2")).contains("replica"));
    site.write("shared.yaml", SHARED);
    site.run(API, &format!(
        "kubectl create secret generic shared --from-literal password=word --from-file ca.crt \
           --from-file tls.crt=ca.crt --from-file tls.key=ca.key --from-literal 'options=access_key_id = a\nsecret_access_key = b'
         {helm} -f shared.yaml; rm -r static"
    ));
    site.until(API, "[ $(kubectl get pods -l app.kubernetes.io/instance=many -o name | wc -l) = 9 ]");
    let core = pod(site, "many", "core");
    mount(site, "static", &core);
    let check = script(site, "static", &core, &core["spec"]["containers"][0])
        .replace("\"core\" \"--config\"", "config check");
    assert_eq!(site.run("static", &check), "/run/gossamer/config/core.toml: the core is valid");
}
