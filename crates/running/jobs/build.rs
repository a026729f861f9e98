//! Compiles Optimus's protocol without protoc.

use std::error::Error;

const FILES: [&str; 3] = ["shared.proto", "plugin.proto", "runtime.proto"];

/// What is also sent as JSON, in which protobuf's names are in camel case.
const JSON: [&str; 10] = [
    "InstanceContext",
    "InstanceSpec",
    "InstanceSpecData",
    "JobConfigItem",
    "JobDependency",
    "JobSpecHook",
    "JobSpecification",
    "NamespaceSpecification",
    "ProjectSpecification",
    "RegisterInstanceResponse",
];

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=proto");
    let files = protox::compile(FILES, ["proto"])?;
    let mut builder = tonic_prost_build::configure()
        .build_transport(false)
        .build_client(false)
        .btree_map(".")
        .field_attribute(
            ".odpf.optimus.InstanceSpec.scheduled_at",
            "#[serde(serialize_with = \"crate::runtime::answer::json_time\")]",
        )
        .field_attribute(
            ".odpf.optimus.InstanceSpecData.type",
            "#[serde(serialize_with = \"crate::runtime::answer::json_kind\")]",
        );
    for message in JSON {
        let attributes = "#[derive(serde::Serialize)] #[serde(rename_all = \"camelCase\")]";
        builder = builder.type_attribute(format!(".odpf.optimus.{message}"), attributes);
    }
    builder.compile_fds(files)?;
    Ok(())
}
