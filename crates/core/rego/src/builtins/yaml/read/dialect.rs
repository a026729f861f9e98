//! Where Go's YAML parser and ours disagree. Ours follows YAML 1.2; Go's descends from one for YAML 1.1.
//!
//! They agree on what people write. A text with one of the corners in which they differ is not supported.

use std::ops::Range;

use granit_parser::{
    ErrorKind, Event, Options, Parser, ScalarStyle, Scanner, Span, StrInput, Token, TokenType,
};

use crate::builtins::{Outcome, Stop, require};

const AMBIGUOUS: Stop = Stop::Unsupported("text that parsers of YAML 1.1 and 1.2 read differently");

/// The events of all documents.
pub(super) fn events(text: &str) -> Outcome<Vec<(Event<'_>, Span)>> {
    require(!text.contains(|c: char| {
        (c.is_control() && !"\t\n\r\u{85}".contains(c)) || matches!(c, '\u{fffe}' | '\u{ffff}')
    }))?;
    if text.contains(['\u{85}', '\u{2028}', '\u{2029}', '\u{feff}']) {
        return Err(Stop::Unsupported("the characters U+0085, U+2028, U+2029 and U+FEFF"));
    }
    let mut options = Options::default();
    (options.block_scalar_eof_without_line_feed, options.block_scalar_indent_at_least_one) = (true, true);
    let tokens = Scanner::with_options(StrInput::new(text), options.clone()).map_while(Result::ok);
    let tokens: Vec<_> = tokens.map(Token::into_parts).collect();
    let events = Parser::new_from_str_with_options(text, options).collect::<Result<Vec<_>, _>>();
    match events.as_ref().map_err(|error| error.kind()) {
        _ if !are_plain(text, &tokens) => Err(AMBIGUOUS),
        Ok(_) if has_leading_tab(text, &tokens) => Err(AMBIGUOUS),
        Err(kind) if !is_shared(kind) => Err(AMBIGUOUS),
        _ => events.map_err(|_| Stop::Undefined),
    }
}

/// Whether Go takes the same for a mistake.
fn is_shared(kind: &ErrorKind) -> bool {
    use ErrorKind as E;
    matches!(
        kind,
        E::UnknownAnchor
            | E::ExpectedNodeContent
            | E::ExpectedBlockMappingKey
            | E::ExpectedFlowMappingSeparator
            | E::ExpectedFlowSequenceSeparator
            | E::ExpectedBlockSequenceEntry
            | E::ExpectedDocumentStart
            | E::SimpleKeyExpected
            | E::InvalidSimpleKey
            | E::InvalidIndentation
            | E::UnexpectedCharacter { .. }
            | E::TabInBlockIndentation
            | E::TabInPlainScalar
            | E::CommentInterceptedScalar
            | E::MissingAnchorOrAliasName
            | E::MisplacedFlowCollectionEnd
            | E::MismatchedFlowCollectionEnd { .. }
            | E::UnclosedFlowCollection { .. }
            | E::BlockEntryInFlowCollection
            | E::BlockSequenceEntryNotAllowed
            | E::ZeroBlockScalarIndent
            | E::UnclosedQuotedScalar
            | E::DocumentIndicatorInQuotedScalar
            | E::InvalidTrailingSingleQuotedScalar
            | E::InvalidTrailingDoubleQuotedScalar
            | E::MappingKeyNotAllowed
            | E::InvalidColonPlacement
            | E::MappingValueNotAllowed
    )
}

/// Whether no token is one that Go reads differently.
fn are_plain(text: &str, tokens: &[(Span, TokenType<'_>)]) -> bool {
    let is_name = |name: &str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    let mut flow_depth = 0;
    tokens.iter().zip(tokens.iter().skip(1)).all(|((_, before), (span, token))| {
        let written = span.slice(text).unwrap_or_default();
        let after = span.byte_range().and_then(|range| text.get(range.end..)).unwrap_or_default();
        flow_depth += flow_step(token);
        match (before, token) {
            (
                _,
                TokenType::VersionDirective { .. }
                | TokenType::TagDirective { .. }
                | TokenType::ReservedDirective { .. },
            ) => false,
            (TokenType::StreamStart { .. }, TokenType::DocumentEnd { .. }) => false,
            (TokenType::DocumentEnd { .. }, _) => {
                matches!(token, TokenType::DocumentStart { .. } | TokenType::StreamEnd { .. })
            }
            (_, TokenType::Anchor { name, .. } | TokenType::Alias { name, .. }) => is_name(name),
            (_, TokenType::Tag { suffix, .. }) => {
                is_name(suffix) && (after.is_empty() || after.starts_with([' ', '\n', '\r']))
            }
            (_, TokenType::Value { .. }) => ends_key(before),
            (_, TokenType::Key { .. }) => flow_depth == 0 || !written.starts_with('?'),
            (_, TokenType::Scalar { style: ScalarStyle::Plain { .. }, value, .. }) if flow_depth > 0 => {
                let touches =
                    after.strip_prefix(':').is_some_and(|rest| rest.starts_with([',', '[', ']', '{', '}']));
                !(value.contains('?') || value.starts_with([':', '|', '>']) || touches)
            }
            (_, TokenType::Scalar { style: ScalarStyle::DoubleQuoted { .. }, value, .. }) => {
                let surrogates = written.contains("\\u") && value.contains(|c| c > '\u{ffff}');
                !(surrogates || written.replace("\\\\", "").contains("\\/"))
            }
            (
                _,
                TokenType::Scalar {
                    style: ScalarStyle::Literal { .. } | ScalarStyle::Folded { .. },
                    value,
                    ..
                },
            ) => !value.trim_start_matches('\n').starts_with('\t'),
            _ => true,
        }
    })
}

fn flow_step(token: &TokenType<'_>) -> i32 {
    let opens = matches!(token, TokenType::FlowSequenceStart { .. } | TokenType::FlowMappingStart { .. });
    i32::from(opens)
        - i32::from(matches!(token, TokenType::FlowSequenceEnd { .. } | TokenType::FlowMappingEnd { .. }))
}

/// Go has no empty keys.
fn ends_key(token: &TokenType<'_>) -> bool {
    flow_step(token) < 0 || matches!(token, TokenType::Scalar { .. } | TokenType::Alias { .. })
}

/// Go allows no tab where a key could begin. Inside quotes, literal blocks and a document in braces both allow it.
fn has_leading_tab(text: &str, tokens: &[(Span, TokenType<'_>)]) -> bool {
    if !text.contains('\t') {
        return false;
    }
    let mut inside: Vec<Range<usize>> = Vec::new();
    if let [_, (first, open), .., (last, close), _] = tokens
        && flow_step(open) > 0
        && flow_step(close) < 0
    {
        inside.extend(first.start.byte_offset().zip(last.end.byte_offset()).map(|(start, end)| start..end));
    } else {
        let is_text = |token: &TokenType<'_>| matches!(token, TokenType::Scalar { style, .. } if !matches!(style, ScalarStyle::Plain { .. }));
        inside.extend(
            tokens.iter().filter(|(_, token)| is_text(token)).filter_map(|(span, _)| span.byte_range()),
        );
    }
    let mut offset = 0;
    text.split_inclusive(['\n', '\r']).any(|line| {
        let lead = line.split_at(line.len() - line.trim_start_matches([' ', '\t', '-', '?', ':']).len()).0;
        let tab = lead.find('\t').map(|tab| offset + tab);
        offset += line.len();
        tab.is_some_and(|tab| {
            !inside
                .get(inside.partition_point(|range| range.end <= tab))
                .is_some_and(|range| range.contains(&tab))
        })
    })
}
