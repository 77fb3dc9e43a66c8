//! The users of a cluster.

use weir_proto::v1;
pub use weir_proto::v1::User;

use crate::call::method;
use crate::error::Effect;
use crate::{Client, Error};

impl Client {
    /// Creates or changes a user with rules of Redis's ACL.
    ///
    /// # Errors
    /// A rule is invalid, or the call fails.
    pub async fn set_user(&self, name: impl Into<String>, rules: Vec<String>) -> Result<(), Error> {
        self.unary(
            Effect::Write,
            v1::SetUserRequest { name: name.into(), rules },
            method!(cluster, set_user),
        )
        .await
        .map(drop)
    }

    /// All users, by name.
    ///
    /// # Errors
    /// The call fails.
    pub async fn users(&self) -> Result<Vec<User>, Error> {
        Ok(self
            .unary(Effect::Read, v1::ListUsersRequest {}, method!(cluster, list_users))
            .await?
            .users)
    }

    /// Deletes a user. Returns whether it existed.
    ///
    /// # Errors
    /// The user is `default`, or the call fails.
    pub async fn delete_user(&self, name: impl Into<String>) -> Result<bool, Error> {
        Ok(self
            .unary(
                Effect::Write,
                v1::DeleteUserRequest { name: name.into() },
                method!(cluster, delete_user),
            )
            .await?
            .deleted)
    }
}
