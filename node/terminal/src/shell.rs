//! Command lines for hints, which a person can paste into a shell.

/// The global flags that choose the cluster and the caller. Each takes a value.
const CONNECTION: [&str; 6] =
    ["--node", "--url", "--key-file", "--ca", "--client-cert", "--tenant"];

/// The command line of this process.
#[derive(Debug)]
pub struct CommandLine {
    program: String,
    /// The flags of [`CONNECTION`], with their values.
    connection: Vec<[String; 2]>,
    rest: Vec<String>,
}

impl CommandLine {
    pub fn of_process() -> Self {
        Self::parse(std::env::args_os().map(|word| word.to_string_lossy().into_owned()))
    }

    fn parse(mut words: impl Iterator<Item = String>) -> Self {
        let program = words.next().unwrap_or_else(|| "skep".to_owned());
        let mut line = Self { program, connection: Vec::new(), rest: Vec::new() };
        while let Some(word) = words.next() {
            match word.split_once('=') {
                Some((flag, value)) if CONNECTION.contains(&flag) => {
                    line.connection.push([flag.to_owned(), value.to_owned()]);
                }
                None if CONNECTION.contains(&word.as_str()) => {
                    line.connection.push([word, words.next().unwrap_or_default()]);
                }
                Some(_) | None => line.rest.push(word),
            }
        }
        line
    }

    /// The same command.
    pub fn same(&self) -> String {
        self.with(&self.rest.iter().map(String::as_str).collect::<Vec<_>>())
    }

    /// Another command for the same cluster and caller.
    pub fn with(&self, arguments: &[&str]) -> String {
        let connection = self.connection.iter().flatten().map(String::as_str);
        let words = [self.program.as_str()].into_iter().chain(connection);
        // A hint may end in a log, and a URL may have a password.
        let has_user = |word: &str| word.contains("://") && word.contains('@');
        let shown = |word: &str| if has_user(word) { "URL".to_owned() } else { quoted(word) };
        words.chain(arguments.iter().copied()).map(shown).collect::<Vec<_>>().join(" ")
    }

    pub fn using_key_file(mut self, file: &str) -> Self {
        self.connection.retain(|[flag, _]| flag != "--key-file");
        self.connection.push(["--key-file".to_owned(), file.to_owned()]);
        self
    }
}

/// A value as a shell reads it.
pub fn quoted(text: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/._-+,:@%=".contains(c);
    if !text.is_empty() && text.chars().all(is_plain) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(words: &[&str]) -> CommandLine {
        CommandLine::parse(words.iter().map(|word| (*word).to_owned()))
    }

    #[test]
    fn another_key_file_replaces_the_given_one() {
        let given = line(&["skep", "tenant", "create", "Bo's shop", "--key-file=a", "--ca", "c"]);
        let wanted = r"skep --ca c --key-file b tenant create 'Bo'\''s shop'";
        assert_eq!(given.using_key_file("b").same(), wanted);
    }

    #[test]
    fn another_command_keeps_the_cluster_and_the_caller() {
        let given = line(&["skep", "--node", "http://a:1", "job", "submit", "--tenant=t", "x"]);
        assert_eq!(given.with(&["job", "list"]), "skep --node http://a:1 --tenant t job list");
    }

    #[test]
    fn a_url_with_a_password_is_not_repeated() {
        let given = line(&["skep", "model", "install", "--source", "https://me:secret@mirror/m"]);
        assert_eq!(given.same(), "skep model install --source URL");
    }
}
