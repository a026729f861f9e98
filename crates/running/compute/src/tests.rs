//! What becomes of each attribute at each provider.

use std::collections::BTreeMap;

use gossamer_drivers::Manifest;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

use crate::batch::settings::{Platform, Settings};
use crate::manifest::SecretName;
use crate::{Error, Kind, batch, kubernetes, nomad};

fn definition(kind: Kind, additions: &Value) -> Result<Value, Error> {
    let mut document =
        json!({ "name": "a", "image_and_tag": "a:1", "compute_environment": { "vcpu": 1, "memory": 64 } });
    document.as_object_mut().unwrap().extend(additions.as_object().unwrap().clone());
    let manifest = Manifest::from_json(&document.to_string()).unwrap().manifest;
    let settings = Settings { execution_role: Some("role".to_owned()), ..Settings::default() };
    match kind {
        Kind::Nomad => nomad::definition::of(&manifest).map(|definition| definition.job),
        Kind::Kubernetes => {
            kubernetes::definition::cron_job(&manifest, &kubernetes::definition::Settings::default())
        }
        Kind::AwsBatch => batch::definition::of(&manifest, &settings, Platform::Ec2, &BTreeMap::new()),
    }
}

#[test]
fn each_attribute_changes_the_definition_or_is_refused_by_name() {
    let resources = |vcpu: f64, memory: u32, hosts: &[&str]| json!({ "vcpu": vcpu, "memory": memory, "extraHosts": hosts });
    let device = json!({ "devices": [{ "host_path": "/dev/fuse", "container_path": "/dev/fuse" }] });
    for (attribute, value, refused_by) in [
        ("name", json!("b"), ""),
        ("image_and_tag", json!("a:2"), ""),
        ("description", json!("b"), ""),
        ("command", json!(["b"]), ""),
        ("compute_environment", resources(2.0, 64, &[]), ""),
        ("compute_environment", resources(1.0, 65, &[]), ""),
        ("compute_environment", resources(0.5, 64, &[]), "nomad aws-batch"),
        ("compute_environment", resources(1.0, 64, &["b:10.0.0.1"]), "aws-batch"),
        ("compute_environment", resources(1.0, 64, &["b:host-gateway"]), "kubernetes aws-batch"),
        ("environment", json!({ "B": "c" }), ""),
        ("credentials", json!([{ "name": "B", "value": "secretsmanager:B::" }]), ""),
        (
            "credentials",
            json!([{ "name": "B", "value": "arn:aws:secretsmanager:r:1:secret:b" }]),
            "nomad kubernetes",
        ),
        ("retry_attempts", json!(9), ""),
        ("retry_attempts", json!(10), "aws-batch"),
        ("execution_timeout", json!(60), ""),
        ("execution_timeout", json!(59), "aws-batch"),
        ("privileged", json!(true), ""),
        ("linux_parameters", device, "kubernetes"),
        ("user", json!("1000"), ""),
        ("user", json!("nobody"), "kubernetes"),
        ("driver", json!("qemu"), "nomad kubernetes aws-batch"),
        ("config", json!({ "b": 1 }), "nomad kubernetes aws-batch"),
    ] {
        for kind in Kind::ALL {
            let (changed, case) =
                (definition(kind, &json!({ attribute: value })), format!("{kind}, {attribute}: {value}"));
            if refused_by.contains(&kind.to_string()) {
                let Err(Error::Refused(problems)) = changed else { panic!("{case}: {changed:?}") };
                assert!(
                    problems.iter().all(|problem| problem.path.starts_with(attribute)),
                    "{case}: {problems:?}"
                );
            } else {
                assert_ne!(changed.expect(&case), definition(kind, &json!({})).unwrap(), "{case}");
            }
        }
    }
}

#[test]
fn the_resources_of_a_job_overrule_those_of_its_manifest_in_amounts_that_the_provider_has() {
    let step = json!({ "cpu_millis": { "request": 1250 }, "memory_bytes": { "request": 1000, "limit": 100_000_000 } });
    let of = |kind, pointer| {
        definition(kind, &json!({ "config": { "step": step } })).unwrap().pointer(pointer).cloned().unwrap()
    };
    assert_eq!(
        of(Kind::Kubernetes, "/spec/jobTemplate/spec/template/spec/containers/0/resources"),
        json!({ "requests": { "cpu": "1250m", "memory": "1000" }, "limits": { "cpu": "1250m", "memory": "100000000" } })
    );
    assert_eq!(of(Kind::Nomad, "/TaskGroups/0/Tasks/0/Resources"), json!({ "CPU": 1250, "MemoryMB": 96 }));
    assert_eq!(
        of(Kind::AwsBatch, "/containerProperties/resourceRequirements"),
        json!([{ "type": "VCPU", "value": "2" }, { "type": "MEMORY", "value": "96" }])
    );
}

#[test]
fn fargate_gets_one_of_its_sizes_and_nothing_of_the_host() {
    let settings = Settings { execution_role: Some("role".to_owned()), ..Settings::default() };
    for (attributes, expected) in [
        ("", Ok(["0.25", "512"])),
        ("compute_environment: { vcpu: 0.5, memory: 3072 }", Ok(["0.5", "3072"])),
        ("compute_environment: { vcpu: 16 }", Ok(["16", "32768"])),
        ("config: { step: { memory_bytes: { limit: 9000000000 } } }", Ok(["2", "9216"])),
        ("compute_environment: { vcpu: 0.25, memory: 1536 }", Err("the next is vcpu 0.25 with memory 2048")),
        ("compute_environment: { vcpu: 33 }", Err("at most")),
        ("privileged: true", Err("privileged: Fargate")),
        ("linux_parameters: { devices: [{ host_path: /dev/a, container_path: /dev/a }] }", Err("no devices")),
    ] {
        let manifest =
            Manifest::from_yaml(&format!("name: a\nimage_and_tag: a:1\n{attributes}")).unwrap().manifest;
        let with = |settings| batch::definition::of(&manifest, settings, Platform::Fargate, &BTreeMap::new());
        match expected {
            Ok(size) => {
                let container = &with(&settings).unwrap()["containerProperties"];
                assert_eq!([0, 1].map(|index| &container["resourceRequirements"][index]["value"]), size);
                assert_eq!(container.get("privileged").or(container.get("linuxParameters")), None);
            }
            Err(reason) => assert!(with(&settings).unwrap_err().to_string().contains(reason), "{attributes}"),
        }
        assert!(with(&Settings::default()).unwrap_err().to_string().contains("EXECUTION_ROLE"));
    }
}

#[test]
fn a_secret_has_a_name_and_perhaps_a_key() {
    for (text, expected) in [
        ("secretsmanager:A::", Some(("A", None))),
        ("secretsmanager:db:password::", Some(("db", Some("password")))),
        ("team/db:password", Some(("team/db", Some("password")))),
        ("db:password:AWSPREVIOUS:", None),
        ("secretsmanager:", None),
    ] {
        assert_eq!(SecretName::parse(text), expected.map(|(name, key)| SecretName { name, key }), "{text}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_name_has_one_of_its_own_in_kubernetes(one in "[aA1_-]{1,3}|[aA1_-]{40,128}", other in "[aA1_-]{1,3}") {
        let name = kubernetes::definition::name(&one);
        prop_assert!((1..=52).contains(&name.len()) && name.trim_matches('-') == name);
        prop_assert!(name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-')));
        prop_assert_eq!(name == kubernetes::definition::name(&other), one == other);
    }
}
