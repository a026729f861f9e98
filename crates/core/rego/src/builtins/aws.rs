//! `providers.aws.sign_req`: signs the description of a request with AWS Signature Version 4. It sends nothing.

use std::collections::BTreeMap;

use aws_lc_rs::hmac::HMAC_SHA256;
use regorus::Value;
use regorus::value::Object;

use super::hashes::{mac, sha256};
use super::types::{NUMBER, OBJECT};
use super::urls::{self, Url};
use super::values::{self, object_of, utf8};
use super::{Budget, Builtin, Call, OrUndefined, Outcome, Stop, builtin, json, require, text, time};

pub(super) const BUILTINS: &[Builtin] = &[builtin("providers.aws.sign_req", &[OBJECT, OBJECT, NUMBER], sign)];

/// The fields of a request for OPA's `http.send`.
const REQUEST_FIELDS: &str = "body cache cache_ignored_headers caching_mode enable_redirect force_cache \
    force_cache_duration_seconds force_json_decode force_yaml_decode headers max_retry_attempts method raise_error \
    raw_body timeout tls_ca_cert tls_ca_cert_env_variable tls_ca_cert_file tls_client_cert \
    tls_client_cert_env_variable tls_client_cert_file tls_client_key tls_client_key_env_variable tls_client_key_file \
    tls_insecure_skip_verify tls_server_name tls_use_system_certs url";

const UNSIGNED_HEADERS: [&str; 3] = ["authorization", "user-agent", "x-amzn-trace-id"];

fn sign(call: &mut Call<'_>) -> Outcome {
    let (request, config, now) = (call.object(0)?, call.object(1)?, call.integer(2)?);
    require(request.keys().all(|key| REQUEST_FIELDS.split(' ').any(|known| Ok(known) == values::text(key))))?;
    let setting = |name| values::text_field(config, name);
    let (service, region, key_id) =
        (setting("aws_service")?, setting("aws_region")?, setting("aws_access_key")?);
    let (method, url) =
        (values::text_field(request, "method")?, Url::parse(values::text_field(request, "url")?)?);
    let (day, moment) = (time::format_utc(now, "20060102")?, time::format_utc(now, "20060102T150405Z")?);
    let (given, content) = (headers(request)?, content_hash(call.budget, request, config)?);

    let mut added =
        BTreeMap::from([("host", utf8(urls::unescape(url.host)?)?), ("x-amz-date", moment.clone())]);
    added.extend(matches!(service, "s3" | "glacier").then(|| ("x-amz-content-sha256", content.clone())));
    let token = setting("aws_session_token").ok().filter(|token| !token.is_empty());
    added.extend(token.map(|token| ("x-amz-security-token", token.to_owned())));
    let mut signed: BTreeMap<String, &str> =
        added.iter().map(|(name, value)| ((*name).to_owned(), &**value)).collect();
    signed.extend(given.iter().map(|(name, value)| (text::lower(name), *value)));
    signed.retain(|name, _| !UNSIGNED_HEADERS.contains(&&**name));

    let lines: String = signed.iter().map(|(name, value)| format!("{name}:{value}\n")).collect();
    let names = signed.into_keys().collect::<Vec<_>>().join(";");
    let canonical =
        format!("{method}\n{}\n{}\n{lines}\n{names}\n{content}", escaped_path(url.path)?, url.query);
    let scope = [&day, region, service, "aws4_request"];
    let secret = format!("AWS4{}", setting("aws_secret_access_key")?).into_bytes();
    let (key, scope) = (scope.iter().fold(secret, |key, part| mac(HMAC_SHA256, &key, part)), scope.join("/"));
    let signature = hex::encode(mac(
        HMAC_SHA256,
        &key,
        &format!("AWS4-HMAC-SHA256\n{moment}\n{scope}\n{}", sha256(&canonical)),
    ));
    let authorization =
        format!("AWS4-HMAC-SHA256 Credential={key_id}/{scope},SignedHeaders={names},Signature={signature}");
    call.budget.bytes(authorization.len())?;
    added.insert("Authorization", authorization);

    let all = given.into_iter().map(|(name, value)| (name, Value::from(value)));
    let mut request = request.clone();
    request.insert(
        "headers".into(),
        object_of(all.chain(added.into_iter().map(|(name, value)| (name, value.into())))),
    );
    Ok(request.into())
}

/// What is not a string counts as an empty one.
fn headers(request: &Object) -> Outcome<BTreeMap<&str, &str>> {
    let Some(headers) = request.get(&"headers".into()) else { return Ok(BTreeMap::new()) };
    let lenient = |value| values::text(value).unwrap_or_default();
    let headers: BTreeMap<_, _> = values::entries(values::object(headers)?)
        .into_iter()
        .map(|(name, value)| (lenient(name), lenient(value)))
        .collect();
    let distinct: BTreeMap<_, _> = headers.iter().map(|(name, value)| (text::lower(name), value)).collect();
    if distinct.len() < headers.len() {
        // OPA signs one of them, by chance.
        return Err(Stop::Unsupported("headers whose names differ only in case"));
    }
    Ok(headers)
}

fn content_hash(budget: &mut Budget, request: &Object, config: &Object) -> Outcome<String> {
    let unsigned =
        config.get(&"disable_payload_signing".into()).map(Value::as_bool).transpose().or_undefined()?;
    Ok(match (request.get(&"raw_body".into()), request.get(&"body".into())) {
        _ if unsigned == Some(&true) => "UNSIGNED-PAYLOAD".to_owned(),
        (Some(raw), _) => sha256(values::text(raw).unwrap_or_default()),
        (None, Some(body)) => sha256(&json::write::compact(budget, body)?),
        (None, None) => sha256(""),
    })
}

/// The path as written, unless it has characters that must be escaped.
fn escaped_path(path: &str) -> Outcome<String> {
    if urls::consists_of(path, "-_.~/!$&'()*+,;=:@[]%") {
        Ok(path.to_owned())
    } else {
        Ok(urls::escape_path(&utf8(urls::unescape(path)?)?))
    }
}
