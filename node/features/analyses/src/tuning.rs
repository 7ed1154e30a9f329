//! Recommends the options of scans and searches for a preference for precision or speed. Invariant: it recommends only models
//! that the caller may use.

use protocol::Name;
use protocol::models::{RERANKER, THOROUGH};
use protocol::tenants::Tenant;
use serde::{Deserialize, Serialize};
use web::app::App;
use web::error::{Code, Problem};
use web::model_choice;

/// Above this priority of speed, speed decides.
const SPEED_FIRST: f64 = 0.7;
/// Above this precision, the slower models are worth their time.
const PRECISION_FIRST: f64 = 0.98;

/// The preferences of a caller, each from 0 to 1.
#[derive(Clone, Copy, Debug)]
pub struct Preferences {
    pub precision: f64,
    pub speed: f64,
}

/// The compromise between speed and precision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Method {
    FastApproximation,
    Balanced,
    HighPrecision,
}

/// A method, and the optional models that it uses.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Tuning {
    pub method: Method,
    pub is_thorough: bool,
    pub is_reranked: bool,
}

impl Preferences {
    pub(crate) async fn tuning(
        self,
        app: &App,
        tenant: Option<&Tenant>,
    ) -> Result<Tuning, Problem> {
        let method = self.method();
        let is_precise = method == Method::HighPrecision;
        Ok(Tuning {
            method,
            is_thorough: is_precise && is_usable(app, tenant, THOROUGH).await?,
            is_reranked: is_precise && is_usable(app, tenant, RERANKER).await?,
        })
    }

    fn method(self) -> Method {
        if self.speed > SPEED_FIRST {
            return Method::FastApproximation;
        }
        if self.precision > PRECISION_FIRST { Method::HighPrecision } else { Method::Balanced }
    }
}

async fn is_usable(app: &App, tenant: Option<&Tenant>, model: &str) -> Result<bool, Problem> {
    let name = Name::parse(model).map_err(|_| Code::Internal)?;
    match model_choice::usable(app, tenant, &name, "").await {
        Ok(_) => Ok(true),
        Err(problem) if matches!(problem.code(), Code::Validation | Code::PlanLimit) => Ok(false),
        Err(problem) => Err(problem),
    }
}
