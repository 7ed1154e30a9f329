//! Finds the programs of other systems, and the build that this program belongs to.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// The variable that names the `skep` binary.
pub(crate) const SKEP_BIN: &str = "SKEP_BIN";

/// Path of a program, if it is on the PATH.
pub(crate) fn find(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).map(|dir| dir.join(name)).find(|program| program.is_file())
}

/// The directory that has a folder for each cargo profile.
pub(crate) fn target_directory() -> Result<PathBuf> {
    let program = std::env::current_exe()?;
    let directory = program.ancestors().nth(2).context("this program is in no target directory")?;
    Ok(directory.to_owned())
}

/// The cargo profile of this program, by the name of its folder.
pub(crate) fn profile() -> String {
    let program = std::env::current_exe().unwrap_or_default();
    profile_of(&program).unwrap_or("unknown").to_owned()
}

fn profile_of(program: &Path) -> Option<&str> {
    let folder = program.parent()?.file_name()?.to_str()?;
    Some(if folder == "debug" { "dev" } else { folder })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::profile_of;

    #[test]
    fn the_folder_of_a_program_names_its_profile() {
        assert_eq!(profile_of(Path::new("target/measure/benches")), Some("measure"));
        assert_eq!(profile_of(Path::new("target/debug/benches")), Some("dev"));
        assert_eq!(profile_of(Path::new("benches")), None);
    }
}
