//! Calls for operators: regions, their standbys and promotions.

pub use api::regions::{PromotedRegion, Promotion, Region, RegionState};
use serde_json::{Map, json};

use crate::{Answer, Call, Client, ClientError, List};

impl Client {
    /// Lists the regions with the lags of their standbys.
    pub async fn regions(&self) -> Result<Answer<List<Region>>, ClientError> {
        self.json(Call::get("/admin/v1/regions")).await
    }

    /// Defines a region, gives it more shards or changes its standby.
    pub async fn put_region(
        &self,
        name: &str,
        shards: u32,
        standby: Option<&str>,
    ) -> Result<Answer<Region>, ClientError> {
        let mut body = Map::from_iter([("shards".to_owned(), json!(shards))]);
        body.extend(standby.map(|name| ("standby".to_owned(), json!(name))));
        self.json(Call::put("/admin/v1/regions").segment(name).json(&body)?.idempotent()).await
    }

    /// Says what [`Self::promote`] would do now.
    pub async fn promotion(
        &self,
        to: &str,
        region: Option<&str>,
    ) -> Result<Answer<Promotion>, ClientError> {
        self.json(
            Call::get("/admin/v1/regions").segment(to).segment("promotion").query("region", region),
        )
        .await
    }

    /// Lets `to` serve the tenants of the regions that it follows, or of one of them. Without `accept_loss`, a
    /// promotion that may lose writes is refused.
    pub async fn promote(
        &self,
        to: &str,
        region: Option<&str>,
        accept_loss: bool,
        idempotency_key: &str,
    ) -> Result<Answer<Promotion>, ClientError> {
        let mut body = Map::from_iter([("accept_loss".to_owned(), json!(accept_loss))]);
        body.extend(region.map(|name| ("region".to_owned(), json!(name))));
        let call = Call::post("/admin/v1/regions").segment(to).segment("promotion");
        self.json(call.idempotency_key(idempotency_key).json(&body)?).await
    }
}
