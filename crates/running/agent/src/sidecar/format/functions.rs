//! Each function of a format as a call to the program.

use std::collections::BTreeMap;
use std::fs;

use axum::response::Response;
use gossamer_format::multipart::{self, Part};
use gossamer_format::{
    Changes, Description, Document, Error, File, Format, Index, Listing, Order, Request, Result, Target,
    Upload, Upstream, compare_semver, order_of_sort, sort_semver,
};
use http::request::Parts;
use serde::Deserialize;
use serde_json::{Value, json};
use time::OffsetDateTime;

use super::bodies::{Bodies, Served};
use super::calls::{Argument, Caller, argument, failure};
use super::config::Contract;
use super::unpack::{Unpack, encode};

/// A part of a form comes with its content up to this size.
const FIELD_BYTES_MAX: u64 = 16 << 10;

pub(super) struct ProgramFormat {
    pub(super) description: Description,
    pub(super) contract: Contract,
    pub(super) unpack: Vec<Unpack>,
    pub(super) caller: Caller,
    pub(super) bodies: Bodies,
}

#[derive(Deserialize)]
struct Time(#[serde(with = "time::serde::rfc3339::option")] Option<OffsetDateTime>);

impl ProgramFormat {
    /// What stands for a body in a call. It is unpacked if the manifest says so for `path`.
    fn body(&self, path: Option<&str>, file: &fs::File, parts: &[Part]) -> Result<(Argument, Served<'_>)> {
        let size = file.metadata()?.len();
        let members = match path.and_then(|path| self.unpack.iter().find(|rule| rule.applies_to(path))) {
            Some(rule) => rule.members(file, parts)?,
            None => BTreeMap::new(),
        };
        let served = self.bodies.serve(file, size)?;
        let mut body = vec![("url", json!(served.url())), ("size", json!(size)), ("members", json!(members))];
        if self.contract >= Contract::V2 {
            body.push(("parts", parts.iter().map(|part| describe(part, file)).collect::<Result<_>>()?));
        }
        Ok((argument("body", &Value::from_iter(body))?, served))
    }

    fn content(&self, file: &File, content: &fs::File) -> Result<(Argument, Served<'_>)> {
        self.body(Some(&file.name), content, &[Part::whole(content)?])
    }
}

fn describe(part: &Part, body: &fs::File) -> Result<Value> {
    let content =
        (part.length <= FIELD_BYTES_MAX).then(|| part.beginning(body, FIELD_BYTES_MAX)).transpose()?;
    Ok(json!({
        "name": part.name,
        "filename": part.filename,
        "range": { "start": part.start, "length": part.length },
        "content": content.as_deref().map(encode),
    }))
}

impl Format for ProgramFormat {
    fn describe(&self) -> Description {
        self.description.clone()
    }

    fn amend_unavailable(&self, request: &Parts, answer: &mut Response) {
        if let Some(refusal) = self.caller.refusal(request) {
            refusal.mark(answer);
        }
    }

    fn route(&self, request: &Request) -> Result<Target> {
        self.caller.required("route", &[argument("request", request)?])
    }

    fn inspect(&self, request: &Request, body: &mut fs::File) -> Result<Upload> {
        let parts = match self.contract {
            Contract::V1 => vec![Part::whole(body)?],
            Contract::V2 => multipart::parts(request, body)?,
        };
        let (body, _served) =
            self.body((request.method != "DELETE").then_some(request.path.as_str()), body, &parts)?;
        let upload: Upload = self.caller.required("inspect", &[argument("request", request)?, body])?;
        // `{}` or `[]` would acknowledge an upload and store nothing.
        if upload.files.is_empty() && upload.edit.is_none() && upload.reply.is_none() {
            return Err(failure(502, "inspect", "returned neither files, an edit nor a reply"));
        }
        Ok(upload)
    }

    fn render(&self, index: &Index) -> Result<Vec<Document>> {
        self.caller.required("render", &[argument("index", index)?])
    }

    fn order(&self, versions: Vec<String>) -> Result<Box<Order>> {
        match self.caller.optional::<Vec<String>>("sort", &[argument("versions", &versions)?])? {
            Some(_) => order_of_sort(versions, &|versions| self.sort(versions)),
            None => Ok(Box::new(compare_semver)),
        }
    }

    fn sort(&self, mut versions: Vec<String>) -> Result<Vec<String>> {
        let Some(sorted) =
            self.caller.optional::<Vec<String>>("sort", &[argument("versions", &versions)?])?
        else {
            return Ok(sort_semver(versions));
        };
        // Retention deletes by this order.
        let mut returned = sorted.clone();
        returned.sort_unstable();
        versions.sort_unstable();
        if returned == versions {
            Ok(sorted)
        } else {
            Err(failure(502, "sort", "returned other versions than it got"))
        }
    }

    fn check(&self, new: &[File], present: &[File]) -> Result<()> {
        self.caller.optional::<()>("check", &[argument("new", new)?, argument("present", present)?]).map(drop)
    }

    fn unusable(&self, files: &[File]) -> Result<Vec<String>> {
        Ok(self.caller.optional("unusable", &[argument("files", files)?])?.unwrap_or_default())
    }

    fn check_options(&self, options: &BTreeMap<String, String>) -> Result<()> {
        self.caller.optional::<()>("check_options", &[argument("options", options)?]).map(drop)
    }

    fn edit(&self, edit: &Value, files: &[File]) -> Result<Changes> {
        self.caller.required("edit", &[argument("edit", edit)?, argument("files", files)?])
    }

    fn reinspect(&self, file: File, content: &mut fs::File) -> Result<File> {
        if self.contract < Contract::V2 {
            return Err(Error::unsupported("reinspect, which needs \"contract\": 2"));
        }
        let (body, _served) = self.content(&file, content)?;
        self.caller.required("reinspect", &[argument("file", &file)?, body])
    }

    fn upstream_index(&self, index: &str, upstream: &Upstream) -> Result<Vec<File>> {
        self.caller.required("upstream_index", &[argument("index", index)?, argument("upstream", upstream)?])
    }

    fn upstream_file(&self, file: File, upstream: &Upstream) -> Result<File> {
        let arguments = [argument("file", &file)?, argument("upstream", upstream)?];
        Ok(self.caller.optional("upstream_file", &arguments)?.unwrap_or(file))
    }

    fn upstream_time(&self, file: &File, upstream: &Upstream) -> Result<Option<OffsetDateTime>> {
        let arguments = [argument("file", file)?, argument("upstream", upstream)?];
        Ok(self.caller.optional::<Time>("upstream_time", &arguments)?.and_then(|Time(time)| time))
    }

    fn verify(&self, file: &File, content: &mut fs::File) -> Result<Option<Listing>> {
        let (body, _served) = self.content(file, content)?;
        Ok(self.caller.optional::<Option<Listing>>("verify", &[argument("file", file)?, body])?.flatten())
    }

    fn relay(&self, request: &Request, body: &[u8], upstream: &Upstream) -> Result<Document> {
        let content = argument("content", &encode(body))?;
        self.caller
            .required("relay", &[argument("request", request)?, content, argument("upstream", upstream)?])
    }
}
