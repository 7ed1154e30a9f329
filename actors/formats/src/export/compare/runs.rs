//! Writes the units of paragraphs as runs, inside of their marks, links and content controls.

use super::ledger::Mark;
use super::script::Step;
use super::story::{Atom, Content, Role};
use super::write::Writer;
use super::{NEW, OLD};
use crate::export::markup::escaped;
use crate::xml::Element;

/// An atom that is written.
struct Item<'w, 'a> {
    side: usize,
    atom: &'w Atom<'a>,
    mark: Option<Mark>,
}

struct Wrapper<'a> {
    side: usize,
    element: Element<'a>,
}

impl<'w, 'a> Writer<'w, 'a> {
    /// The paragraphs that stand in the place of one.
    pub(super) fn paragraph(&mut self, side: usize, element: Element<'a>) -> String {
        let script = self.script;
        let own: Vec<_> = script.stories[side].paragraphs[&element.index()]
            .clone()
            .map(|unit| Step { side, unit })
            .collect();
        let steps = script.steps.get(&element.index()).filter(|_| side == OLD).unwrap_or(&own);
        let is_end = |step: &Step| script.stories[step.side].units[step.unit].role == Role::End;
        let is_changed =
            side == NEW || steps.iter().any(|step| script.marks[step.side][step.unit].is_some());
        steps.split_inclusive(is_end).map(|steps| self.line(steps, is_changed)).collect()
    }

    fn line(&mut self, steps: &[Step], is_changed: bool) -> String {
        let script = self.script;
        let Some(&Step { side, unit }) = steps.last() else { return String::new() };
        let end = &script.stories[side].units[unit];
        let mark = script.marks[side][unit];
        let partner = (side == OLD)
            .then(|| script.partners[unit])
            .flatten()
            .map(|it| script.stories[NEW].units[it].element);
        let bookmarks = self.bookmarks(if side == NEW { Some(end.element) } else { partner });
        if !is_changed
            && bookmarks[0].is_empty()
            && end.section().is_none()
            && !script.restyled.contains_key(&end.element.index())
        {
            return end.element.source().to_owned();
        }
        let tag = self.tag(side, end.element);
        let properties = self.properties(side, end.element, mark, partner);
        let [from, to] = self.move_range(side, unit);
        let items: Vec<_> = steps.iter().flat_map(|step| self.items(*step)).collect();
        let content = self.content(&items);
        format!("<{tag}>{properties}{from}{}{content}{}</w:p>{to}", bookmarks[0], bookmarks[1])
    }

    /// The starts and the ends of the new bookmarks of a paragraph. They span all of it.
    fn bookmarks(&mut self, paragraph: Option<Element<'a>>) -> [String; 2] {
        let mut borders = [String::new(), String::new()];
        for start in paragraph.into_iter().flat_map(|it| it.all("bookmarkStart")) {
            if let Some(id) =
                start.number::<i32>("id").filter(|id| self.output.bookmarks.remove(&id.to_string()))
            {
                borders[0] += &format!("<{}/>", self.tag(NEW, start));
                borders[1] +=
                    &format!(r#"<w:bookmarkEnd w:id="{}"/>"#, i64::from(id) + self.output.offset);
            }
        }
        borders
    }

    /// The borders of a move that begins or ends with the paragraph of this end.
    fn move_range(&mut self, side: usize, end: usize) -> [String; 2] {
        let marks = &self.script.marks[side];
        let mut borders = [String::new(), String::new()];
        let Some(mark) = marks[end].filter(|mark| mark.is_move) else { return borders };
        let name = mark.name(side);
        let ledger = &mut self.output.ledger;
        let id = *self.moves[side].get_or_insert_with(|| {
            let id = ledger.id(mark);
            borders[0] = format!(
                r#"<{name}RangeStart w:id="{id}" {} w:name="move{}"/>"#,
                ledger.origin(mark),
                mark.change
            );
            id
        });
        let next = (end + 1..marks.len())
            .find(|at| self.script.stories[side].units[*at].role == Role::End);
        if !next.and_then(|at| marks[at]).is_some_and(|it| it.is_move && it.change == mark.change) {
            borders[1] = format!(r#"<{name}RangeEnd w:id="{id}"/>"#);
            self.moves[side] = None;
        }
        borders
    }

    /// A field is tracked only if one change has all of it. No choice of changes can then leave half a field.
    fn items(&self, Step { side, unit }: Step) -> impl Iterator<Item = Item<'w, 'a>> + use<'w, 'a> {
        let story = &self.script.stories[side];
        let marks = &self.script.marks[side];
        story.units[unit].atoms.iter().filter_map(move |atom| {
            let field = atom.field.map_or(&[][..], |field| &marks[story.fields[field].clone()]);
            let is_whole = |mark: &Mark| field.iter().all(|it| it.is_some_and(|it| it.change == mark.change));
            let is_border = matches!(atom.content, Content::Element(it) if atom.run.is_none() && !it.name().starts_with("oMath") && it.all("r").next().is_none());
            let mark = marks[unit].filter(|mark| !is_border && is_whole(mark));
            (side == OLD || mark.is_some()).then_some(Item { side, atom, mark })
        })
    }

    fn content(&mut self, items: &[Item<'w, 'a>]) -> String {
        let mut xml = String::new();
        let mut open = Vec::new();
        let place = |item: &Item<'_, '_>| {
            (item.side, item.mark, item.atom.wrappers.last().map(|it| it.index()))
        };
        for group in items.chunk_by(|one, other| place(one) == place(other)) {
            self.enter(&group[0], &mut open, &mut xml);
            let run = |item: &Item<'_, '_>| item.atom.run.map(Element::index);
            let runs: String = group
                .chunk_by(|one, other| run(one).is_some() && run(one) == run(other))
                .map(|it| self.run(it))
                .collect();
            match group[0].mark {
                Some(mark) => {
                    xml += &format!(
                        "<{0} {1}>{runs}</{0}>",
                        mark.name(group[0].side),
                        self.output.ledger.attributes(mark)
                    )
                }
                None => xml += &runs,
            }
        }
        leave(&mut open, 0, &mut xml);
        xml
    }

    /// Closes and opens wrappers. New text brings its link, and stays in the content control that is open.
    fn enter(&mut self, item: &Item<'w, 'a>, open: &mut Vec<Wrapper<'a>>, xml: &mut String) {
        let side = item.side;
        let is_link = |element: Element<'_>| element.name() == "hyperlink";
        let wrappers = item.atom.wrappers.iter().copied();
        let stays = side == NEW && !wrappers.clone().all(is_link);
        let mut depth = open.iter().take_while(|it| stays && !is_link(it.element)).count();
        for element in wrappers.filter(|it| side == OLD || is_link(*it)) {
            if open
                .get(depth)
                .is_some_and(|it| it.side == side && it.element.index() == element.index())
            {
                depth += 1;
            } else if is_link(element) || self.opened.insert(element.index()) {
                leave(open, depth, xml);
                *xml += &format!("<{}>", self.tag(side, element));
                *xml += &self.some_children(side, Some(element), |name| name.ends_with("Pr"));
                open.push(Wrapper { side, element });
                depth += 1;
            }
        }
        leave(open, depth, xml);
    }

    fn run(&mut self, items: &[Item<'w, 'a>]) -> String {
        let Item { side, atom, mark } = items[0];
        if let (Content::Element(element), None) = (&atom.content, atom.run) {
            return self.element(side, *element);
        }
        let is_deleted = side == OLD && mark.is_some_and(|mark| !mark.is_move);
        let [text, instruction] =
            if is_deleted { ["w:delText", "w:delInstrText"] } else { ["w:t", "w:instrText"] };
        let literal = |name: &str, text: &str| {
            format!(r#"<{name} xml:space="preserve">{}</{name}>"#, escaped(text))
        };
        let words = |item: &Item<'w, 'a>| {
            if let Content::Text(words) = item.atom.content { Some(words) } else { None }
        };
        let mut xml = self.some_children(side, atom.run, |name| name == "rPr");
        for group in items.chunk_by(|one, other| words(one).is_some() && words(other).is_some()) {
            xml += &match &group[0].atom.content {
                Content::Text(_) => {
                    literal(text, &group.iter().filter_map(words).collect::<String>())
                }
                Content::Element(element) if element.name() == "t" => {
                    literal(text, &element.text())
                }
                Content::Element(element) if side == OLD => element.source().to_owned(),
                Content::Element(element) => self.element(side, *element),
                Content::Border(kind) => format!(r#"<w:fldChar w:fldCharType="{kind}"/>"#),
                Content::Instruction(code) => literal(instruction, code),
            };
        }
        format!("<w:r>{xml}</w:r>")
    }
}

fn leave(open: &mut Vec<Wrapper<'_>>, depth: usize, xml: &mut String) {
    xml.extend(open.drain(depth..).rev().flat_map(|it| ["</", it.element.full_name(), ">"]));
}
