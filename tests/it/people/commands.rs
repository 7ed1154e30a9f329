//! The commands for users, roles, sessions and passwords.

use super::{PASSWORD, new_address};
use crate::cli::Shell;
use crate::stage::{on_shared_nodes, text, unlimited_account};

#[tier::api]
async fn the_output_of_login_is_a_key_file_until_logout() {
    on_shared_nodes(async |cluster| {
        let home = unlimited_account(cluster, "commands").await?;
        let folder = tempfile::tempdir()?;
        let directory = folder.path();
        std::fs::write(directory.join("old"), format!("{PASSWORD}\n"))?;
        std::fs::write(directory.join("new"), "a newer password")?;
        let shell = Shell { node: &cluster.url(0), key: &home.key, directory };
        let email = new_address();
        let create = format!("user create {email} scanner --name author --password-file old");
        shell
            .says(&[
                ("role put scanner --scope scan,jobs:read", 0, "jobs:read"),
                (&create, 0, "password"),
                ("user show author", 0, &email),
                ("role list", 0, "scanner"),
            ])
            .await?;
        let first = shell.json(&format!("login {email} --password-file old")).await?.remove(0);
        std::fs::write(directory.join("first"), first.to_string())?;
        let next = shell.json("session refresh first").await?.remove(0);
        std::fs::write(directory.join("next"), next.to_string())?;
        shell
            .says(&[
                ("session list --user author", 0, &text(&first, "id")?),
                (
                    "password change --key-file next --current-file old --password-file new",
                    0,
                    "author",
                ),
                (&format!("login {email} --password-file old"), 3, "the password is wrong"),
                ("logout", 2, "not that of a session"),
                ("logout --key-file next", 0, "has ended"),
                ("whoami --key-file next", 3, "401"),
            ])
            .await
    })
    .await;
}
