//! Runs the operators of a page that draw text, lines and pictures. It decodes neither images nor the outlines of glyphs.
//!
//! A "form" here is a form `XObject`: content that a page draws with `Do`, or the appearance of an annotation.

use std::collections::{HashMap, HashSet};
use std::rc::Rc;

use hayro_font::kurbo::{Affine, Rect, Size};
use hayro_syntax::content::{Instruction, UntypedIter};
use hayro_syntax::object::{self, Array, Dict, Name, Object, ObjectIdentifier, Stream};
use hayro_syntax::page::{Page, Resources};

use super::canvas::{Canvas, Look, Run};
use super::font::Fonts;
use super::gaps::Gap;
use super::layers::{Layers, references};
use super::pen::Pen;
use super::shapes::{self, Paint, Path};
use super::{fields, streams, strings};
use crate::error::ReadError;

/// Most content of a page. A form counts each time that it is drawn.
const CONTENT_MIB_MAX: usize = 32;
/// Most levels of forms in forms.
const FORMS_MAX: usize = 32;
/// Most saved states, and most open marks, of one content stream.
const STACK_MAX: usize = 4_096;
/// An operator that is appended to each content stream. The library stops at damage without saying so.
const END: &str = "EndOfContent";

/// The state that the pages of a file share.
pub(super) struct Shared<'a> {
    fonts: Fonts<'a>,
    layers: Layers,
    /// The content streams that have been read.
    pub(super) drawn: HashSet<ObjectIdentifier>,
}

impl Shared<'_> {
    pub(super) fn new(catalog: &Dict<'_>) -> Self {
        Self { fonts: Fonts::new(), layers: Layers::new(catalog), drawn: HashSet::new() }
    }
}

/// Draws a page and its annotations.
pub(super) fn page<'a>(page: &Page<'a>, shared: &mut Shared<'a>) -> Result<Canvas, ReadError> {
    let shown = Affine::new(page.initial_transform(false).as_coeffs());
    let frame = shown.transform_rect_bbox(rectangle(page.media_box()));
    let (width, height) = page.render_dimensions();
    let size = Size::new(width.into(), height.into());
    let mut interpreter = Interpreter::new(Canvas::of_page(frame, size), shared);
    let mut pen = Pen::default();
    pen.transform = shown;
    let mut content = Vec::new();
    for id in references(page.raw(), "Contents") {
        match page.xref().get::<Stream<'_>>(id.into()) {
            Some(stream) => content.append(&mut interpreter.unpack(&stream)?),
            None => interpreter.report(Gap::Damaged),
        }
    }
    content.extend(END.as_bytes());
    interpreter.run(&content, page.resources(), pen)?;
    let annotations = page.raw().get::<Array<'a>>("Annots").unwrap_or_default();
    for annotation in annotations.iter::<Object<'a>>().filter_map(Object::into_dict) {
        interpreter.annotation(&annotation, page.resources(), shown)?;
    }
    Ok(interpreter.canvas)
}

/// Draws content that no page has drawn.
pub(super) fn unused<'a>(
    stream: &Stream<'a>,
    shared: &mut Shared<'a>,
) -> Result<Canvas, ReadError> {
    let mut interpreter = Interpreter::new(Canvas::default(), shared);
    interpreter.form(stream, &Resources::new(Dict::empty()), Pen::default())?;
    Ok(interpreter.canvas)
}

fn rectangle(corners: object::Rect) -> Rect {
    Rect::new(corners.x0, corners.y0, corners.x1, corners.y1).abs()
}

struct Form<'a> {
    content: Vec<u8>,
    resources: Option<Resources<'a>>,
    transform: Affine,
    bounds: Option<Rect>,
}

/// The effects of a marked piece of content, which end with it.
struct Mark {
    replacement: Option<String>,
    was_hidden: bool,
}

struct Interpreter<'s, 'a> {
    canvas: Canvas,
    shared: &'s mut Shared<'a>,
    forms: HashMap<ObjectIdentifier, Rc<Form<'a>>>,
    /// The forms that are being drawn, from the outermost.
    open: Vec<ObjectIdentifier>,
    bytes_left: usize,
    /// Whether the present content is on a hidden layer.
    is_hidden: bool,
}

impl<'s, 'a> Interpreter<'s, 'a> {
    fn new(canvas: Canvas, shared: &'s mut Shared<'a>) -> Self {
        let bytes_left = CONTENT_MIB_MAX << 20;
        Self {
            canvas,
            shared,
            forms: HashMap::new(),
            open: Vec::new(),
            bytes_left,
            is_hidden: false,
        }
    }

    fn run(
        &mut self,
        content: &[u8],
        resources: &Resources<'a>,
        mut pen: Pen<'a>,
    ) -> Result<(), ReadError> {
        let mut instructions = UntypedIter::new(content);
        let mut saved = Vec::new();
        let mut marks = Vec::new();
        let mut numbers = Vec::new();
        let mut path = Path::default();
        let mut gap = Some(Gap::Damaged);
        while let Some(instruction) = instructions.next() {
            let operator: &[u8] = instruction.operator;
            gap = (operator != END.as_bytes()).then_some(Gap::Damaged);
            numbers.clear();
            numbers.extend(instruction.operands().filter_map(number));
            if matches!(operator, b"cm" | b"BT" | b"'" | b"\"" | [b'T', _]) {
                pen.apply(operator, &numbers);
            }
            match operator {
                b"q" | b"BMC" | b"BDC" if saved.len().max(marks.len()) == STACK_MAX => {
                    gap = Some(Gap::TooDeep);
                    break;
                }
                b"q" => saved.push(pen.clone()),
                b"Q" => pen = saved.pop().unwrap_or(pen),
                b"BMC" | b"BDC" => marks.push(self.begin_mark(&instruction, resources)),
                b"EMC" => marks.pop().into_iter().for_each(|mark| self.end_mark(mark)),
                b"Tf" => {
                    let font = name(&instruction).and_then(|name| resources.get_font(name));
                    pen.font = font.and_then(|font| self.shared.fonts.get(&font));
                }
                b"m" | b"l" | b"c" | b"v" | b"y" | b"re" | b"h" | b"W" | b"W*" => {
                    path.extend(operator, &numbers, pen.transform)
                }
                b"S" | b"s" | b"f" | b"F" | b"f*" | b"B" | b"B*" | b"b" | b"b*" | b"n" => {
                    path.end(
                        operator,
                        &mut pen.paint,
                        (!self.is_hidden).then_some(&mut self.canvas),
                    );
                }
                b"g" | b"rg" | b"k" | b"sc" | b"scn" => {
                    pen.paint.set_colour(operator, &numbers, name(&instruction).is_some())
                }
                b"gs" => self.set_state(&instruction, resources, &mut pen),
                b"Tj" | b"TJ" | b"'" | b"\"" => self.write(&instruction, &mut pen),
                b"BI" => self.canvas.picture(pen.transform),
                b"Do" => self.draw(&instruction, resources, &pen)?,
                _ => {}
            }
        }
        marks.into_iter().rev().for_each(|mark| self.end_mark(mark));
        self.canvas.gaps.extend(gap);
        Ok(())
    }

    fn write(&mut self, instruction: &Instruction<'_, '_>, pen: &mut Pen<'a>) {
        if pen.font.is_none() {
            self.report(Gap::Font);
            pen.font = self.shared.fonts.fallback();
        }
        let look = if self.is_hidden { Look::Hidden } else { pen.look() };
        let mut run = Run { glyphs: Vec::new(), look, is_known: true };
        for operand in instruction.operands() {
            if let Object::String(string) = operand {
                pen.write(string, &mut run);
            } else if let Object::Array(items) = operand {
                for item in items.iter::<Object<'_>>() {
                    if let Object::String(string) = &item {
                        pen.write(string, &mut run);
                    } else if let Some(thousandths) = number(&item) {
                        pen.kern(thousandths);
                    }
                }
            }
        }
        self.canvas.write(run);
    }

    /// Applies a named graphics state, which may have a font.
    fn set_state(
        &mut self,
        instruction: &Instruction<'_, '_>,
        resources: &Resources<'a>,
        pen: &mut Pen<'a>,
    ) {
        let state = name(instruction).and_then(|name| resources.get_ext_g_state(name));
        state.iter().for_each(|state| pen.paint.set_state(state));
        if let Some(font) = state.and_then(|state| state.get::<Array<'a>>("Font")) {
            let mut items = font.flex_iter();
            pen.font = items.next::<Dict<'a>>().and_then(|font| self.shared.fonts.get(&font));
            pen.size = items.next().unwrap_or(pen.size);
        }
    }

    fn begin_mark(&mut self, instruction: &Instruction<'_, '_>, resources: &Resources<'a>) -> Mark {
        let mut mark = Mark { replacement: None, was_hidden: self.is_hidden };
        let mut replacement = None;
        if let Some(Object::Name(name)) = instruction.operands().nth(1) {
            self.is_hidden |= self.shared.layers.hides(&resources.properties, name);
            let properties = resources.properties.get::<Dict<'_>>(name);
            replacement = properties.and_then(|named| strings::at(&named, "ActualText"));
        } else if let Some(Object::Dict(properties)) = instruction.operands().nth(1) {
            replacement = strings::at(properties, "ActualText");
            let others = properties.keys().filter(|key| &**key != b"ActualText");
            let texts =
                others.filter_map(|key| Some((strings::at(properties, key.as_str())?, key)));
            let texts = texts.filter(|(text, key)| &**key != b"Lang" || strings::has_prose(text));
            self.canvas.descriptions.extend(texts.map(|(text, _)| text));
        }
        match replacement {
            Some(text) if self.canvas.begin_replacement() => mark.replacement = Some(text),
            inner => self.canvas.descriptions.extend(inner),
        }
        mark
    }

    fn end_mark(&mut self, mark: Mark) {
        self.is_hidden = mark.was_hidden;
        if let Some(replacement) = mark.replacement {
            self.canvas.end_replacement(replacement);
        }
    }

    fn draw(
        &mut self,
        instruction: &Instruction<'_, '_>,
        resources: &Resources<'a>,
        pen: &Pen<'a>,
    ) -> Result<(), ReadError> {
        match name(instruction).and_then(|name| resources.get_x_object(name)) {
            Some(image) if image.dict().get::<Name<'_>>("Subtype").as_deref() == Some(b"Image") => {
                self.canvas.picture(pen.transform);
            }
            Some(form) => self.form(&form, resources, pen.clone())?,
            None => self.report(Gap::Damaged),
        }
        Ok(())
    }

    fn form(
        &mut self,
        stream: &Stream<'a>,
        outer: &Resources<'a>,
        mut pen: Pen<'a>,
    ) -> Result<(), ReadError> {
        let id = stream.obj_id();
        if self.open.len() == FORMS_MAX || self.open.contains(&id) {
            self.report(Gap::TooDeep);
            return Ok(());
        }
        let form = self.load(stream)?;
        let was_hidden = self.is_hidden;
        self.is_hidden |= self.shared.layers.hides(stream.dict(), b"OC");
        self.open.push(id);
        pen.transform *= form.transform;
        pen.paint.enter_form(form.bounds.map(|bounds| pen.transform.transform_rect_bbox(bounds)));
        self.run(&form.content, form.resources.as_ref().unwrap_or(outer), pen)?;
        self.open.pop();
        self.is_hidden = was_hidden;
        Ok(())
    }

    fn load(&mut self, stream: &Stream<'a>) -> Result<Rc<Form<'a>>, ReadError> {
        if let Some(form) = self.forms.get(&stream.obj_id()) {
            self.bytes_left =
                self.bytes_left.checked_sub(form.content.len()).ok_or_else(too_large)?;
            return Ok(Rc::clone(form));
        }
        let mut content = self.unpack(stream)?;
        content.extend(END.as_bytes());
        let resources = stream.dict().get("Resources").map(Resources::new);
        let transform = stream.dict().get("Matrix").map_or(Affine::IDENTITY, Affine::new);
        let bounds = stream.dict().get("BBox").map(rectangle);
        let form = Rc::new(Form { content, resources, transform, bounds });
        self.forms.insert(stream.obj_id(), Rc::clone(&form));
        Ok(form)
    }

    fn annotation(
        &mut self,
        annotation: &Dict<'a>,
        resources: &Resources<'a>,
        shown: Affine,
    ) -> Result<(), ReadError> {
        if !fields::is_on_screen(annotation) || self.shared.layers.hides(annotation, b"OC") {
            return Ok(());
        }
        if let Some(tick_box) = fields::tick_box(annotation) {
            self.canvas.value(&tick_box);
            return Ok(());
        }
        shapes::strikes(annotation, shown).into_iter().for_each(|line| self.canvas.rule(line));
        let strings_before = self.canvas.strings;
        if let Some(appearance) = fields::appearance(annotation) {
            let area = |dict: &Dict<'_>, key| dict.get(key).map(rectangle).unwrap_or_default();
            let mut pen = Pen::default();
            let matrix = appearance.dict().get("Matrix").map_or(Affine::IDENTITY, Affine::new);
            let bounds = matrix.transform_rect_bbox(area(appearance.dict(), "BBox"));
            pen.transform =
                shown * Affine::translate(area(annotation, "Rect").origin() - bounds.origin());
            pen.paint = Paint::of_annotation(annotation);
            self.form(&appearance, resources, pen)?;
        }
        if self.canvas.strings == strings_before {
            let value = fields::value(annotation).unwrap_or_default();
            // Many annotations can share one long value.
            self.bytes_left = self.bytes_left.checked_sub(value.len()).ok_or_else(too_large)?;
            self.canvas.value(value.trim());
        }
        Ok(())
    }

    /// The content of a stream, with a line break at its end.
    fn unpack(&mut self, stream: &Stream<'_>) -> Result<Vec<u8>, ReadError> {
        let mut unpacked = streams::unpack(stream, self.bytes_left).ok_or_else(too_large)?;
        self.bytes_left -= unpacked.bytes.len();
        self.shared.drawn.insert(stream.obj_id());
        self.canvas.gaps.extend(unpacked.is_damaged.then_some(Gap::Damaged));
        unpacked.bytes.push(b'\n');
        Ok(unpacked.bytes)
    }

    fn report(&mut self, gap: Gap) {
        self.canvas.gaps.insert(gap);
    }
}

fn too_large() -> ReadError {
    ReadError::too_large(CONTENT_MIB_MAX as u64, "MiB in a page")
}

fn number(operand: &Object<'_>) -> Option<f64> {
    if let Object::Number(number) = operand { Some(number.as_f64()) } else { None }
}

fn name<'b, 'c>(instruction: &Instruction<'b, 'c>) -> Option<&'b Name<'c>> {
    let as_name =
        |operand: &'b Object<'c>| if let Object::Name(name) = operand { Some(name) } else { None };
    instruction.operands().find_map(as_name)
}
