//! Protects the console against cross-site request forgery. A browser that has logged in would also send its credentials with a
//! form that another site submits, so each form must be shown to come from the console itself.

use std::net::SocketAddr;

use axum::http::HeaderMap;

use super::text;

pub const REFUSAL: &str = "This form was submitted from another site. If it was not, configure your proxy to forward the Host \
                           header. Scripts must send the console's address in the Origin header.";

/// Whether a request comes from one of the console's own pages. Behind a tunnel or a proxy, those have
/// another host, port or scheme than the `address` on which the console listens.
pub fn is_own(headers: &HeaderMap, address: SocketAddr) -> bool {
    // Prefer `Sec-Fetch-Site`, which is right whatever a proxy does to `Host`. Browsers send it only over
    // HTTPS or to localhost.
    if let Some(site) = text(headers, "sec-fetch-site") {
        return matches!(site, "same-origin" | "none");
    }
    let Some((_, origin)) = text(headers, "origin").and_then(|origin| origin.split_once("://")) else {
        return false;
    };
    // `X-Forwarded-Host` can be trusted here, since no page can add it to a request to another site. Each
    // proxy appends to it, so its first entry is the host that the browser used.
    let forwarded = text(headers, "x-forwarded-host").and_then(|hosts| hosts.split(',').next());
    let address = address.to_string();
    let names = [text(headers, "host"), forwarded, Some(&address)];
    names.into_iter().flatten().any(|name| name.eq_ignore_ascii_case(origin))
}
