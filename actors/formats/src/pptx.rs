//! PPTX: the slides in the order of the presentation. Hidden slides and speaker notes are hidden text.

use std::collections::HashMap;
use std::io::{Read, Seek};

use structure::Place;

use crate::archive::Archive;
use crate::error::ReadError;
use crate::lines::Lines;
use crate::ooxml::{self, Objects, drawing};
use crate::package::Package;
use crate::sink::Sink;

pub(crate) const PRESENTATION: &str = "ppt/presentation.xml";

pub(crate) fn read(
    archive: &mut Archive<impl Read + Seek>,
    sink: &mut Sink<'_>,
) -> Result<(), ReadError> {
    let presentation = archive.tree(PRESENTATION)?;
    let mut package = Package::new(archive, sink);
    package.claim(PRESENTATION);
    let links = ooxml::links(&mut package, PRESENTATION);
    let entries: HashMap<_, _> = links.into_iter().map(|link| (link.id, link.entry)).collect();
    let ids = presentation.top().all("sldId").filter_map(ooxml::link_id);
    for (number, id) in (1..).zip(ids) {
        let part = format!("slide {number}");
        match entries.get(&id) {
            Some(entry) => slide(&mut package, entry, number, sink),
            None => package.content.leave_out(part, "it is missing from the file"),
        }
    }
    package.close("properties", &presentation);
    package.finish(sink)
}

fn slide(package: &mut Package<'_, impl Read + Seek>, entry: &str, number: u32, sink: &Sink<'_>) {
    let Some(tree) = package.open(entry) else { return };
    let mut objects = Objects::read(package, entry, sink);
    let shown = tree
        .top()
        .children()
        .filter(|slide| !slide.has("show", "0") && !slide.has("show", "false"));
    let mut lines: Lines = shown.map(|slide| drawing::lines(slide, &mut objects)).collect();
    lines.push_str(&objects.close(package));
    let part = format!("slide {number}");
    package.content.show(&*part, lines.trimmed().at(&Place::Slide(number)));
    package.close(&part, &tree);
}
