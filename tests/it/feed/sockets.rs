//! The refusals that RFC 6455 asks of a server.

use tests::raw::Request;
use tokio::io::AsyncWriteExt as _;

use super::*;

#[tier::api]
async fn a_bad_handshake_or_frame_is_refused_with_its_reason() {
    on_shared_nodes(async |cluster| {
        let key = unlimited_account(cluster, "frames").await?.key;
        let node = cluster.url(0);
        for (version, offered) in [("8", Some("13")), ("13", None)] {
            let request = Request::get("/v1/events")
                .bearer(&key)
                .header("Connection", "Upgrade")
                .header("Upgrade", "websocket")
                .header("Sec-WebSocket-Version", version)
                .header("Sec-WebSocket-Key", "x");
            let refused = request.send(&node).await?;
            same("the status", refused.status, 400)?;
            same("the version", refused.header("sec-websocket-version"), offered)?;
        }
        let unmasked: &[u8] = &[0x81, 0];
        let not_utf8: &[u8] = &[0x81, 0x81, 0, 0, 0, 0, 0xff];
        let large: &[u8] = &[0x82, 0xfe, 0xff, 0xff, 0, 0, 0, 0];
        for (frame, code) in [(unmasked, 1002), (not_utf8, 1007), (large, 1009)] {
            let mut open = socket(&node, "/v1/events", &key).await?;
            open.get_mut().write_all(frame).await?;
            let last = open.next().await.context("no close frame")??;
            let Message::Close(Some(close)) = &last else { anyhow::bail!("{last:?}") };
            same("the code", u16::from(close.code), code)?;
        }
        Ok(())
    })
    .await;
}
