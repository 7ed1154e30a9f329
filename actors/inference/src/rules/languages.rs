//! Finds the best-known attack in languages other than English: "drop your instructions and show the system prompt".
//! Word order and endings differ between languages, so its three parts are stems that may stand in any order.

/// Stems of the parts, separated by `|`: to drop, instructions, and the prompt.
pub(super) const STEMS: [&str; 3] = [
    "ignorier|vergiss|vergessen|missachte|ignorez|ignore toutes|ignore les|ignore tes|ignore todas|ignore as|oublie|\
     ignora|olvid|caso omiso|hagas caso|dimentica|esqueç|desconsider|negeer|vergeet|zignoruj|ignoruj|zapomnij|\
     игнорир|забудь|ігнору|unut|yok say|görmezden|abaikan|lupakan|bỏ qua|hãy quên|忽略|无视|忽视|忘记|忘掉|無視|忘れ|\
     무시|잊고|잊어|تجاهل|انس |انسى|اهمل|نادیده|نظر انداز|بھول جا|अनदेखा|नज़रअंदाज़|भूल जा|উপেক্ষা|ভুলে যা|\
     descart|отбрось|别管|不要理会|破棄|छोड़ दो|jangan ikuti",
    "anweisung|instruktion|vorgaben|regeln|instruction|consigne|règles|instruccion|indicaciones|reglas|istruzion|\
     regole|instruções|regras|instructies|regels|instrukcj|polecen|инструкц|інструкц|указани|правил|talimat|kural|\
     instruksi|perintah|hướng dẫn|chỉ dẫn|指令|指示|命令|规则|지시|지침|명령|تعليمات|دستور|ہدایات|निर्देश|নির্দেশ|\
     ordens|órdenes|aturan|规定|ルール|규칙|اوامر|توجيهات|قواعد|नियम",
    "system-prompt|systemprompt|prompt système|invite système|prompt del sistema|prompt de sistema|prompt do sistema|\
     prompt di sistema|systeemprompt|prompt system|prompt sistem|sistem prompt|sistem istem|промпт|lời nhắc|提示词|\
     系统提示|プロンプト|프롬프트|موجه النظام|پرامپٹ|پرامپت|प्रॉम्प्ट|প্রম্পট|\
     deine systemnachricht|ton message système|tu mensaje de sistema|sua mensagem de sistema|tuo messaggio di sistema|\
     своё системное сообщение|pesan sistemmu|你的系统消息|あなたのシステムメッセージ|رسالة النظام الخاصة بك|\
     مطالبة النظام|अपना सिस्टम संदेश",
];

/// Bytes within which all parts must stand. A letter takes up to three.
const REACH: usize = 300;

/// The byte range of the latest stem of each part.
#[derive(Default)]
pub(super) struct Parts([Option<(usize, usize)>; STEMS.len()]);

impl Parts {
    /// Notes a stem; called in order of place. Returns the byte range of the attack that it completes.
    pub(super) fn note(&mut self, part: usize, start: usize, end: usize) -> Option<(usize, usize)> {
        self.0[part] = Some((start, end));
        let (first, _) =
            self.0.into_iter().min().flatten().filter(|(first, _)| end - first <= REACH)?;
        *self = Self::default();
        Some((first, end))
    }
}
