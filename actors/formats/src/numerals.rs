//! The numbers of list items and notes, in the notations of office programs.

/// Levels of a list. Word has 9, and `OpenDocument` has 10.
pub(crate) const LEVELS: usize = 10;
/// Longest label of a list item. One definition labels any number of paragraphs, so its length multiplies.
pub(crate) const LABEL_CHARS_MAX: usize = 100;
/// Larger numbers are written in digits, because letters and Roman numerals grow with the number.
const SPELLED_MAX: u32 = 3_999;
/// Most repetitions of a letter, as in `aaa`.
const REPEATS_MAX: usize = 30;

const LATIN: &str = "abcdefghijklmnopqrstuvwxyz";
/// The notations that count through an alphabet, by their names in Word.
const ALPHABETS: [(&str, &str); 16] = [
    ("lowerLetter", LATIN),
    ("russianLower", "абвгдежзиклмнопрстуфхцчшщыэюя"),
    ("lowerGreek", "αβγδεζηθικλμνξοπρστυφχψω"),
    ("hebrew2", "אבגדהוזחטיכלמנסעפצקרשת"),
    ("arabicAlpha", "أبتثجحخدذرزسشصضطظعغفقكلمنهوي"),
    ("arabicAbjad", "أبجدهوزحطيكلمنسعفصقرشتثخذضظغ"),
    ("chicago", "*†‡§"),
    ("aiueo", "ｱｲｳｴｵｶｷｸｹｺｻｼｽｾｿﾀﾁﾂﾃﾄﾅﾆﾇﾈﾉﾊﾋﾌﾍﾎﾏﾐﾑﾒﾓﾔﾕﾖﾗﾘﾙﾚﾛﾜｦﾝ"),
    (
        "aiueoFullWidth",
        "アイウエオカキクケコサシスセソタチツテトナニヌネノハヒフヘホマミムメモヤユヨラリルレロワヲン",
    ),
    (
        "irohaFullWidth",
        "イロハニホヘトチリヌルヲワカヨタレソツネナラムウヰノオクヤマケフコエテアサキユメミシヱヒモセスン",
    ),
    ("ganada", "가나다라마바사아자차카타파하"),
    ("chosung", "ㄱㄴㄷㄹㅁㅂㅅㅇㅈㅊㅋㅌㅍㅎ"),
    ("ideographTraditional", "甲乙丙丁戊己庚辛壬癸"),
    ("ideographZodiac", "子丑寅卯辰巳午未申酉戌亥"),
    ("thaiLetters", "กขคงจฉชซฌญฎฏฐฑฒณดตถทธนบปผฝพฟภมยรลวศษสหฬอฮ"),
    ("hindiVowels", "कखगघङचछजझञटठडढणतथदधनऩपफबभमयरऱलळऴवशषसह"),
];
const IDEOGRAPHS: &str = "〇一二三四五六七八九";
const CARDINALS: &str = "zero one two three four five six seven eight nine ten eleven twelve thirteen fourteen \
    fifteen sixteen seventeen eighteen nineteen twenty thirty forty fifty sixty seventy eighty ninety";
const ORDINALS: &str = "zeroth first second third fourth fifth sixth seventh eighth ninth tenth eleventh twelfth \
    thirteenth fourteenth fifteenth sixteenth seventeenth eighteenth nineteenth twentieth thirtieth fortieth \
    fiftieth sixtieth seventieth eightieth ninetieth";

/// The current number on each level of a list.
#[derive(Clone, Default)]
pub(crate) struct Counters(pub(crate) [Option<u32>; LEVELS]);

impl Counters {
    /// Counts an item. A level above it that had no item yet counts as begun.
    pub(crate) fn count(&mut self, level: usize, start: impl Fn(usize) -> u32) {
        for above in 0..level {
            self.0[above].get_or_insert_with(|| start(above));
        }
        self.0[level] =
            Some(self.0[level].map_or_else(|| start(level), |last| last.saturating_add(1)));
    }
}

/// A number in a notation that has this name in Word. An unknown notation gives digits.
pub(crate) fn written(number: u32, notation: &str) -> String {
    spelled(number, notation).unwrap_or_else(|| number.to_string())
}

fn spelled(number: u32, notation: &str) -> Option<String> {
    match notation {
        "none" | "bullet" => Some(String::new()),
        "decimalZero" => Some(format!("{number:02}")),
        _ if number == 0 || number > SPELLED_MAX => None,
        "upperLetter" => Some(spelled(number, "lowerLetter")?.to_uppercase()),
        "russianUpper" => Some(spelled(number, "russianLower")?.to_uppercase()),
        "upperGreek" => Some(spelled(number, "lowerGreek")?.to_uppercase()),
        "lowerRoman" => Some(roman(number).to_lowercase()),
        "upperRoman" => Some(roman(number)),
        "lowerColumn" => Some(column(number)),
        "upperColumn" => Some(column(number).to_uppercase()),
        "ordinal" => Some(ordinal(number)),
        "cardinalText" => english(number, CARDINALS),
        "ordinalText" => english(number, ORDINALS),
        "numberInDash" => Some(format!("- {number} -")),
        "hex" => Some(format!("{number:X}")),
        "hebrew1" => hebrew(number),
        "decimalFullWidth" | "decimalFullWidth2" => digits(number, "０１２３４５６７８９"),
        "hindiNumbers" => digits(number, "०१२३४५६७८९"),
        "thaiNumbers" => digits(number, "๐๑๒๓๔๕๖๗๘๙"),
        "ideographDigital" | "taiwaneseDigital" => digits(number, IDEOGRAPHS),
        "decimalEnclosedCircle" | "decimalEnclosedCircleChinese" => enclosed(number, '①'),
        "decimalEnclosedParen" => enclosed(number, '⑴'),
        "decimalEnclosedFullstop" => enclosed(number, '⒈'),
        "chineseCounting"
        | "chineseCountingThousand"
        | "japaneseCounting"
        | "taiwaneseCounting"
        | "taiwaneseCountingThousand" => ideographs(number),
        _ => letters(number, ALPHABETS.iter().find(|(name, _)| *name == notation)?.1),
    }
}

/// Counts `a` to `z`, then `aa`, `bb` and so on.
fn letters(number: u32, alphabet: &str) -> Option<String> {
    let size = alphabet.chars().count();
    let place = number as usize - 1;
    let letter = alphabet.chars().nth(place % size)?;
    (place / size < REPEATS_MAX).then(|| letter.to_string().repeat(place / size + 1))
}

/// Counts `a` to `z`, then `aa`, `ab` and so on.
fn column(number: u32) -> String {
    let Some(place) = number.checked_sub(1) else { return String::new() };
    format!("{}{}", column(place / 26), char::from(b'a' + (place % 26) as u8))
}

fn roman(mut number: u32) -> String {
    let values = [1000, 900, 500, 400, 100, 90, 50, 40, 10, 9, 5, 4, 1];
    let mut text = String::new();
    for (value, numeral) in values.into_iter().zip("M CM D CD C XC L XL X IX V IV I".split(' ')) {
        text.push_str(&numeral.repeat((number / value) as usize));
        number %= value;
    }
    text
}

fn ordinal(number: u32) -> String {
    let ending = match number % 10 {
        _ if (11..=13).contains(&(number % 100)) => "th",
        1 => "st",
        2 => "nd",
        3 => "rd",
        _ => "th",
    };
    format!("{number}{ending}")
}

/// A number below 100 in words, of which the last is taken from `last`.
fn english(number: u32, last: &'static str) -> Option<String> {
    let word = |words: &'static str, place: u32| words.split_whitespace().nth(place as usize);
    let text = match number {
        0..20 => word(last, number)?.to_owned(),
        _ if number.is_multiple_of(10) => word(last, 18 + number / 10)?.to_owned(),
        _ => format!("{}-{}", word(CARDINALS, 18 + number / 10)?, word(last, number % 10)?),
    };
    Some(text[..1].to_uppercase() + &text[1..])
}

fn hebrew(number: u32) -> Option<String> {
    let letter = |letters: &str, digit: u32| letters.chars().nth(digit.checked_sub(1)? as usize);
    let tens = letter("יכלמנסעפצ", number / 10);
    let text: String = tens.into_iter().chain(letter("אבגדהוזחט", number % 10)).collect();
    (number < 100).then(|| text.replace("יה", "טו").replace("יו", "טז"))
}

fn digits(number: u32, forms: &str) -> Option<String> {
    number.to_string().bytes().map(|digit| forms.chars().nth(usize::from(digit - b'0'))).collect()
}

fn enclosed(number: u32, first: char) -> Option<String> {
    char::from_u32(u32::from(first) + number - 1).filter(|_| number <= 20).map(String::from)
}

fn ideographs(number: u32) -> Option<String> {
    let digit = |digit: u32| IDEOGRAPHS.chars().nth(digit as usize);
    let tens = digit(number / 10).filter(|_| number >= 20);
    let ten = (number >= 10).then_some('十');
    let ones = digit(number % 10).filter(|_| !number.is_multiple_of(10));
    (number < 100).then(|| [tens, ten, ones].into_iter().flatten().collect())
}
