//! What a deployed job is given: the pushes that its deployer may pull, and the secrets of its project, masked.

use gossamer_tests::process::Process;
use gossamer_tests::site::Site;
use serde_json::json;

use super::{CONFIG, CURL, HOST, mesh, plugin, project, push, runs_when, shown_after};
use crate::deploying::apply;
use crate::deploying::findings::until_found;

/// Before a command, makes it that of `eve`, who may deploy `demo`. Her group may pull `team/*`.
const EVE: &str = "GOSSAMER_TOKEN=eve:a-long-password";

/// The same for a user of an issuer, who has these rights by a group.
const ROBOT: &str = "GOSSAMER_TOKEN=$(cat robot.jwt)";

const ADMIN: &str = "GOSSAMER_TOKEN_FILE=admin.token";

const RULES: &str = "rules = [
    { name = 'demo', principals = ['user/eve', 'group/ci/build'], repositories = ['artifacts/jobs/demo/**'], actions = ['deploy'] },
    { name = 'team', principals = ['group/team', 'group/ci/build'], repositories = ['team/*'], actions = ['pull'] },
]";

const ISSUER: &str = r#"b() { basenc --base64url -w0 | tr -d =; }
openssl genrsa -out issuer.key 2048
n=$(openssl rsa -in issuer.key -noout -modulus | cut -d= -f2 | basenc -d --base16 | b)
jq -n --arg n $n '{keys: [{kty: "RSA", kid: "k", alg: "RS256", e: "AQAB", n: $n}]}' >keys.json
head=$(printf '{"alg":"RS256","typ":"JWT","kid":"k"}' | b)
claims=$(jq -nc '{iss: "https://ci.test", aud: "registry", sub: "robot", groups: ["build"], iat: (now | floor), exp: (now + 900 | floor)}' | b)
echo $head.$claims.$(printf $head.$claims | openssl dgst -sha256 -sign issuer.key | b) >robot.jwt"#;

const JOBS: &str = "127.0.0.1:5000/v2/artifacts/jobs/demo";

/// Reads the artifact. For the tag `t2` it then reads on until that is refused.
const SCRIPT: &str = r#"c() { curl -sS -u x:$GOSSAMER_REGISTRY_PASSWORD "$@"; }; url=$GOSSAMER_REGISTRY/v2/$GOSSAMER_REPOSITORY
c $url/manifests/$GOSSAMER_DIGEST; echo; echo "password $GOSSAMER_REGISTRY_PASSWORD"
while [ $GOSSAMER_TAG = t2 ] && c -f -o /dev/null $url/tags/list; do sleep 0.1; done"#;

/// With `eve`, the issuer, and a project that follows all pushes.
fn with_eve() -> Option<(Site, Process)> {
    let (site, mut core) = mesh(&["basenc"], "")?;
    site.sh(ISSUER);
    let file = format!("{HOST}.toml");
    let keys = site.path("keys.json");
    let issuer = format!(
        "access.issuers = [{{ name = 'ci', issuer = 'https://ci.test', audience = ['registry'], groups_claim = 'groups', jwks = 'file://{}' }}]",
        keys.display()
    );
    site.write(&file, format!("{}{issuer}\n", site.read(&file)));
    restart_core(&site, &mut core, "second.log");
    site.sh(&format!("{ADMIN} gossamer user create eve --group team --password-file password"));
    apply(&site, &[], RULES);
    project(&site, &[("show", json!({ "on": { "repositories": ["**"] } }), SCRIPT)]);
    Some((site, core))
}

fn restart_core(site: &Site, core: &mut Process, log: &str) {
    core.kill();
    *core = site.start(HOST, log, &format!("exec gossamer core --config {HOST}.toml"));
    site.eventually("curl -sf 127.0.0.1:5000/readyz");
}

/// A script that stores a manifest of the project again, changed by jq.
fn rewrite(user: &str, path: &str, change: &str) -> String {
    format!(
        "{CURL} {JOBS}/{path} | jq '{change}' >changed.json
         curl -sS --fail-with-body -u {user} -X PUT -H \"Content-Type: $(jq -r .mediaType changed.json)\" -d @changed.json {JOBS}/{path}"
    )
}

fn delete_records(site: &Site) {
    site.sh(&format!(
        "for tag in $({CURL} {JOBS}/authors/tags/list | jq -r .tags[]); do {CURL} -X DELETE {JOBS}/authors/manifests/$tag; done"
    ));
}

#[test]
fn a_job_sees_and_reaches_only_what_its_deployer_may_now() {
    let Some((site, _core)) = with_eve() else { return };
    let _jobs = plugin(&site, "jobs", "one", "");
    site.sh("GOSSAMER_TOKEN=$(cat admin.token) gossamer job deploy demo");
    assert_eq!(shown_after(&site, &["finance/before"]), ["finance/before"]);

    // A push that fails changes nothing.
    let failing = rewrite("eve:a-long-password -H 'If-None-Match: *'", "project/manifests/latest", ".");
    site.refuses(&failing, "412");
    assert_eq!(shown_after(&site, &["finance/before2"]), ["finance/before", "finance/before2"]);

    // The administrator's manifest, stored again by eve, is hers. So is what is replayed.
    site.sh(&rewrite("eve:a-long-password", "project/manifests/latest", "."));
    site.eventually("gossamer job status | grep 'where user/eve may pull'");
    let said = site.sh(&format!("{EVE} gossamer job deploy demo 2>&1"));
    assert!(
        said.contains("user/eve, who deployed the project, lacks the right `pull` on some or all of **"),
        "{said}"
    );
    let first = runs_when(&site, "true")[0]["id"].as_str().unwrap().to_owned();
    site.sh(&format!("{EVE} gossamer job replay {first}"));
    runs_when(&site, ".[0] | .state == \"cancelled\" and (.reason | contains(\"`pull` on finance/before\"))");
    let mut shown = shown_after(&site, &["finance/payroll", "team/app"]);
    // She may pull her own project, and its manifests are pushes like any other.
    shown.retain(|repository| repository != "artifacts/jobs/demo/project");
    assert_eq!(shown, ["finance/before", "finance/before2", "team/app"]);
    let log = site.sh("gossamer job logs show");
    for part in ["schemaVersion", "password ***"] {
        assert!(log.contains(part), "{log}");
    }

    // She can write neither the plugin's records nor the core's.
    for path in ["state/manifests/deployed".to_owned(), format!("runs/manifests/{first}")] {
        site.refuses(&rewrite("eve:a-long-password", &path, "."), "store a record of the jobs plugin");
    }
    let record = format!("authors/manifests/$({CURL} {JOBS}/authors/tags/list | jq -r .tags[0])");
    site.refuses(&rewrite("eve:a-long-password", &record, "."), "dev.gossamer.access.requires");

    // Without her group, a step that runs loses the repository, and further pushes start nothing.
    site.sh(&push(&site, "team/app", 2));
    runs_when(&site, "any(.push.tag == \"t2\" and .state == \"running\")");
    site.eventually("gossamer job logs show | grep 'password \\*\\*\\*'");
    site.sh(&format!("{ADMIN} gossamer user groups eve"));
    runs_when(&site, "all(.ended_at)");
    let shown = shown_after(&site, &["team/later", "artifacts/jobs/demo/mark"]);
    assert!(!shown.contains(&json!("team/later")), "{shown:?}");
    site.sh(&format!("{ADMIN} gossamer user delete eve"));
    site.eventually("gossamer job status | grep 'user/eve, who deployed the project, is no longer a user'");
    until_found(&site, "pushes-not-followed", "project demo: .*is no longer a user");
}

#[test]
fn scheduled_runs_of_a_disabled_deployer_do_not_start() {
    let Some((site, _core)) = with_eve() else { return };
    let schedule = json!({ "start_date": "2021-05-25", "end_date": "2021-05-25", "interval": "30 2 * * *" });
    project(&site, &[("load", json!({ "schedule": schedule, "behavior": { "catch_up": true } }), "true")]);
    let _jobs = plugin(&site, "jobs", "one", "");
    site.sh(&format!("{EVE} gossamer job deploy demo"));
    runs_when(&site, "any(.state == \"success\")");
    for (change, outcome) in [
        ("disable", "any(.state == \"cancelled\" and (.reason | contains(\"is disabled\")))"),
        ("enable", "any(.state == \"success\" and .replays == 2)"),
    ] {
        site.sh(&format!("GOSSAMER_TOKEN=$(cat admin.token) gossamer user {change} eve"));
        site.sh("gossamer job replay load.20210525T023000Z");
        runs_when(&site, outcome);
    }
}

#[test]
fn the_deployer_outlasts_restarts_and_pushes_wait_while_nobody_knows_who_it_is() {
    let Some((site, mut core)) = with_eve() else { return };
    project(&site, &[("show", json!({ "on": { "repositories": ["team/*", "finance/*"] } }), "true")]);
    let mut jobs = plugin(&site, "jobs", "one", "");
    site.sh(&format!("{ROBOT} gossamer job deploy demo"));
    assert!(jobs.stop().success());
    restart_core(&site, &mut core, "third.log");
    jobs = plugin(&site, "jobs", "one", "");
    assert_eq!(shown_after(&site, &["finance/a", "team/a"]), ["team/a"]);

    // As after a push through a core of 0.1.0, only the event is left, which has no groups.
    delete_records(&site);
    site.eventually("gossamer job status | grep 'pushes wait until the project is deployed again'");
    site.sh(&push(&site, "team/b", 1));
    site.sh(&format!("{EVE} gossamer job deploy demo"));
    assert_eq!(shown_after(&site, &["team/c"]), ["team/a", "team/b", "team/c"]);
    // For a user with an account, the event is enough.
    delete_records(&site);
    assert_eq!(shown_after(&site, &["finance/d", "team/d"]), ["team/a", "team/b", "team/c", "team/d"]);

    // A policy that fails is no refusal. Two values for one rule make it fail for eve.
    let file = format!("{HOST}.toml");
    let config = site.read(&file);
    let conflict = "principal := 1 if input.access.principal.name == \"user/eve\"";
    site.sh(&format!("cp {CONFIG}/../policies/authz.rego own.rego; echo '{conflict}' >>own.rego"));
    site.write(&file, format!("{config}access.policy = 'own.rego'\n"));
    restart_core(&site, &mut core, "fourth.log");
    site.sh(&push(&site, "team/held", 1));
    site.eventually("gossamer job status | grep 'the access policy has failed'");
    site.write(&file, config);
    restart_core(&site, &mut core, "fifth.log");
    runs_when(&site, "any(.push.repository == \"team/held\" and .state == \"success\")");

    // What the plugin of 0.1.0 has accepted from a user whom no core knows goes on as it did, and doctor names it.
    site.sh(&format!("{ROBOT} gossamer job deploy demo"));
    assert!(jobs.stop().success());
    delete_records(&site);
    let released = r#".annotations["dev.gossamer.jobs.record"] |= (fromjson | del(.limit) | tojson)"#;
    site.sh(&rewrite("admin:$(cat admin.token)", "state/manifests/deployed", released));
    let _jobs = plugin(&site, "jobs", "one", "");
    assert_eq!(shown_after(&site, &["finance/e"]).len(), 6);
    until_found(&site, "deployer-unknown", "the project demo see all pushes");
}

#[test]
fn an_empty_truncation_that_a_release_has_accepted_keeps_its_window_until_the_next_deployment() {
    let Some((site, _core)) = mesh(&[], "") else { return };
    let schedule = json!({ "start_date": "2021-05-25", "end_date": "2021-05-25", "interval": "30 2 * * *" });
    let behavior = json!({ "catch_up": true });
    let window = json!({ "size": "1h", "offset": "0", "truncate_to": "" });
    let task = json!({ "name": "shell", "window": window, "config": { "SCRIPT": "echo $DEND >$TOP/end" } });
    project(&site, &[("load", json!({ "schedule": schedule, "behavior": behavior, "task": task }), "")]);
    let end_of_run = |replays: usize| {
        runs_when(&site, &format!("any(.replays == {replays} and .state == \"success\")"));
        site.sh("cat end")
    };
    let replay = "gossamer job replay load.20210525T023000Z";
    let mut jobs = plugin(&site, "jobs", "one", "");
    site.sh("gossamer job deploy demo");
    assert_eq!(end_of_run(0), "2021-05-25T02:30:00Z");

    assert!(jobs.stop().success());
    let released =
        r#".annotations["dev.gossamer.jobs.record"] |= (fromjson | del(.honours_empty_truncation) | tojson)"#;
    site.sh(&rewrite("admin:$(cat admin.token)", "state/manifests/deployed", released));
    let _jobs = plugin(&site, "jobs", "one", "");
    site.eventually(replay);
    assert_eq!(end_of_run(1), "2021-05-25T00:00:00Z");

    site.sh(&format!("gossamer job deploy demo; {replay}"));
    assert_eq!(end_of_run(2), "2021-05-25T02:30:00Z");
}

#[test]
fn a_secret_is_only_for_its_projects_and_no_log_shows_it() {
    let Some((site, _core)) = mesh(&[], "") else { return };
    site.write("db", "it's tangerine\nline-4711\n");
    site.write("common", "clementine");
    let drivers = |projects: &str, of_common: &str| {
        let entry = |name| format!("secrets.{name}.file = {:?}\n", site.path(name));
        site.write(
            "drivers.toml",
            format!("{}{}secrets.db.projects = {projects}\n{of_common}", entry("db"), entry("common")),
        );
    };
    let for_all = "secrets.common.projects = ['*']";
    drivers("['dem*']", "");
    let script = r#"cat $JOB_DIR/in/.secret; printf %s "$DB" | base64; echo "$DB" >&2; printf clemen; sleep 0.2; echo tine $LOUD; echo "$BOTH ${BOTH##*:}"
        curl -sS -d "{\"scheduled_at\": \"$SCHEDULED_AT\", \"instance_type\": 1}" $OPTIMUS_HOSTNAME/api/v1/project/demo/job/load/instance | grep -c 'DB":\|LOUD":'
        echo printed; sleep 600"#;
    let config = json!({ "SCRIPT": script, "DB": "{{ .secret.db }}", "LOUD": "{{ upper .secret.common }}",
        "BOTH": "{{ .secret.common }}:{{ upper .secret.db }}" });
    let schedule = json!({ "start_date": "2021-05-25", "interval": "@yearly" });
    project(
        &site,
        &[("load", json!({ "schedule": schedule, "task": { "name": "shell", "config": config } }), "")],
    );
    let mut first = plugin(&site, "jobs", "one", "GOSSAMER_DRIVERS=drivers.toml");
    site.refuses("gossamer job deploy demo", "the secret \"common\": the project demo may not use it");
    assert!(first.stop().success());
    drivers("['dem*']", for_all);
    let mut jobs = plugin(&site, "jobs", "one", "GOSSAMER_DRIVERS=drivers.toml");
    site.sh("echo '# again' >>demo/optimus.yaml; gossamer job deploy demo");
    site.eventually("gossamer job logs load | grep printed");
    let live = site.sh("gossamer job logs load");
    let id = runs_when(&site, "length == 1")[0]["id"].clone();
    site.sh(&format!("gossamer job cancel {id}"));
    assert_eq!(site.sh("gossamer job logs load"), live);
    assert!(
        live.contains("DB='***'") && live.contains("*** ***\n") && live.ends_with("\n0\nprinted"),
        "{live}"
    );
    for part in ["tangerine", "4711", "clemen", "CLEMEN", "TANGERINE", "aXQncyB0"] {
        assert!(!live.contains(part) && !jobs.logged().contains(part), "{part}: {live}");
    }

    // The name in optimus.yaml does not count, whichever way the secret is asked for.
    let refusal = "the secret \"db\": the project other may not use it";
    site.refuses("gossamer job deploy demo --project other", refusal);
    site.sh("cp -r demo copy; sed -i 's/{{ .secret.db }}//' copy/load/job.yaml
        jq '.manifest.credentials.DB = \"db\"' demo/optimus-plugin-shell.yaml >copy/optimus-plugin-shell.yaml");
    site.refuses("gossamer job deploy copy --project other", refusal);
    // What is deployed loses a secret that is bound later.
    assert!(jobs.stop().success());
    drivers("['other']", for_all);
    let _jobs = plugin(&site, "jobs", "one", "GOSSAMER_DRIVERS=drivers.toml");
    site.eventually(&format!("gossamer job replay {id} --project demo"));
    site.eventually("gossamer job runs --project demo | grep 'failed.*the project demo may not use it'");
}

#[test]
fn a_command_whose_record_is_refused_names_the_cause_and_the_next_has_no_effect() {
    let policy = r#"package admission
        default output := {"action": "forward"}
        output := {"action": "deny", "reason": "no runs today"} if contains(input.path, "/runs/manifests/first.")"#;
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("admission.rego");
    std::fs::write(&file, policy).unwrap();
    let Some((site, _core)) = mesh(&[], &format!("admission.policy = '{}'", file.display())) else { return };
    let job = json!({ "schedule": { "start_date": "2100-01-01", "interval": "@daily" } });
    project(&site, &[("first", job.clone(), "true"), ("second", job, "true")]);
    let _jobs = plugin(&site, "jobs", "one", "");
    site.sh("gossamer job deploy demo");
    site.refuses_with_all("gossamer job trigger first", &["no runs today", "may take effect"]);
    site.refuses_with_all("gossamer job trigger second", &["no runs today", "nothing was changed"]);
}
