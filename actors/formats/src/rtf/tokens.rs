//! Divides RTF into groups, control words and text.

/// A piece of RTF. Text is in bytes, because its code page depends on the font.
pub(super) enum Token<'a> {
    Open,
    Close,
    /// A control word such as `\uc1`, or a control symbol such as `\~`.
    Control {
        word: &'a str,
        number: Option<i32>,
    },
    Text(&'a [u8]),
    /// A byte that was written as `\'e9`.
    Byte(u8),
    /// The bytes after `\bin`.
    Binary,
}

/// The tokens of the bytes that remain.
pub(super) struct Tokens<'a>(pub(super) &'a [u8]);

impl<'a> Iterator for Tokens<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        self.take_while_byte(usize::MAX, |byte| matches!(byte, b'\r' | b'\n' | 0));
        let text = self.take_while_byte(usize::MAX, |byte| {
            !matches!(byte, b'\\' | b'{' | b'}' | b'\r' | b'\n' | 0)
        });
        if !text.is_empty() {
            return Some(Token::Text(text));
        }
        match self.0.split_off_first()? {
            b'{' => Some(Token::Open),
            b'}' => Some(Token::Close),
            _ => self.control(),
        }
    }
}

impl<'a> Tokens<'a> {
    fn control(&mut self) -> Option<Token<'a>> {
        let word = self.take_while_byte(usize::MAX, |byte| byte.is_ascii_alphabetic());
        if word.is_empty() {
            return self.symbol();
        }
        let number = self.number();
        self.take_while_byte(1, |byte| byte == b' ');
        if word == b"bin" {
            self.take_while_byte(usize::try_from(number.unwrap_or(0)).unwrap_or(0), |_| true);
            return Some(Token::Binary);
        }
        Some(Token::Control { word: str::from_utf8(word).unwrap_or_default(), number })
    }

    fn symbol(&mut self) -> Option<Token<'a>> {
        Some(match self.0.split_off(..1)? {
            b"'" => {
                let digits =
                    str::from_utf8(self.take_while_byte(2, |byte| byte.is_ascii_hexdigit()));
                Token::Byte(u8::from_str_radix(digits.unwrap_or_default(), 16).unwrap_or(b'?'))
            }
            text @ (b"\\" | b"{" | b"}") => Token::Text(text),
            b"\r" | b"\n" => Token::Control { word: "par", number: None },
            symbol => {
                Token::Control { word: str::from_utf8(symbol).unwrap_or_default(), number: None }
            }
        })
    }

    fn number(&mut self) -> Option<i32> {
        let is_negative = matches!(self.0, [b'-', b'0'..=b'9', ..]);
        self.0 = &self.0[usize::from(is_negative)..];
        let digits = self.take_while_byte(usize::MAX, |byte| byte.is_ascii_digit());
        let number: i32 = str::from_utf8(digits).ok()?.parse().ok()?;
        Some(if is_negative { -number } else { number })
    }

    fn take_while_byte(&mut self, most: usize, wanted: impl Fn(u8) -> bool) -> &'a [u8] {
        let within = &self.0[..most.min(self.0.len())];
        let length = within.iter().position(|byte| !wanted(*byte)).unwrap_or(within.len());
        self.0.split_off(..length).unwrap_or_default()
    }
}
