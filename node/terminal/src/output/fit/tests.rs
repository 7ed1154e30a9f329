//! Tests the layouts of tables that are wider than the terminal.

use super::*;

const ID: &str = "job_035LdkVPNcYYYCorKmU04x";

/// The lines between the two outer rules.
fn shown(header: &[&str], rows: &[&[&str]], width: usize) -> Vec<String> {
    let row = |row: &&[&str]| row.iter().map(|cell| (*cell).to_owned()).collect();
    let lines = lines(header, &rows.iter().map(row).collect::<Vec<_>>(), width);
    lines[1..lines.len() - 1].to_vec()
}

#[test]
fn a_long_text_wraps_in_its_column_and_an_empty_column_is_left_out() {
    let row = ["my file.txt", "", "98", "one two three four five six seven eight"];
    let wanted = [
        "FILE         RISK  REASONS",
        "═════════════════════════════════════════════",
        "my file.txt  98    one two three four five",
        "                   six seven eight",
    ];
    assert_eq!(shown(&["FILE", "ERROR", "RISK", "REASONS"], &[&row], 45), wanted);
}

#[test]
fn rows_without_room_become_blocks_with_aligned_fields() {
    let rows: [&[&str]; 2] = [&[ID, "completed", "1", "a\nb"], &[ID, "failed", "20", ""]];
    let wanted = [
        "JOB job_035LdkVPNcYYYCorKmU04x",
        "  STATUS completed   DONE 1",
        "  TEXT a",
        "  b",
        "",
        "JOB job_035LdkVPNcYYYCorKmU04x",
        "  STATUS failed      DONE 20",
    ];
    assert_eq!(shown(&["JOB", "STATUS", "DONE", "TEXT"], &rows, 40), wanted);
}

#[test]
fn every_width_is_kept_with_wide_characters_and_no_id_is_cut() {
    let text = "窯の温度は毎分記録されます。".repeat(9) + " 👩‍🔬 Größe";
    let row = ["契約 書.txt", ID, "completed", &text];
    for width in 32..200 {
        let lines = shown(&["FILE", "JOB", "STATUS", "TEXT"], &[&row], width);
        let all = lines.join("\n");
        assert!(lines.iter().all(|line| line.width() <= width), "{width}:\n{all}");
        assert!(all.contains(ID) && all.contains("契約 書.txt"), "{width}:\n{all}");
        assert_eq!(all.matches('窯').count(), 9, "{width}:\n{all}");
    }
}

#[test]
fn a_url_that_is_wider_than_the_terminal_stays_whole() {
    let url = format!("http://127.0.0.1:7700/console/#key={}", "k".repeat(60));
    let lines = shown(&["NAME", "VALUE"], &[&["console", &url]], 80);
    assert_eq!(lines[2], format!("console  {url}"));
}
