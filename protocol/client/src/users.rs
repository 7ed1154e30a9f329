//! Client calls for the users of a tenant and their access tokens.

use api::records::DeletedRecord;
pub use api::users::{AccessToken, User, UserRole};
use serde_json::json;

use crate::{Answer, Call, Client, ClientError, List, new_idempotency_key};

const USERS: &str = "/v1/users";

impl Client {
    /// A page of the users, by name.
    pub async fn users(&self, cursor: Option<&str>) -> Result<Answer<List<User>>, ClientError> {
        self.json(Call::get(USERS).query("cursor", cursor)).await
    }

    /// Creates a user or changes the role: `viewer`, `editor` or `admin`.
    pub async fn put_user(&self, name: &str, role: &str) -> Result<Answer<User>, ClientError> {
        let call = Call::put(USERS).segment(name).json(&json!({ "role": role }))?;
        self.json(call.idempotency_key(new_idempotency_key())).await
    }

    pub async fn delete_user(&self, name: &str) -> Result<Answer<DeletedRecord>, ClientError> {
        self.json(Call::delete(USERS).segment(name).idempotency_key(new_idempotency_key())).await
    }

    /// Issues a token for 15 minutes, which is sent like an API key.
    pub async fn user_token(&self, name: &str) -> Result<Answer<AccessToken>, ClientError> {
        let call = Call::post(USERS).segment(name).segment("tokens").json(&json!({}))?;
        self.json(call.idempotency_key(new_idempotency_key())).await
    }
}
