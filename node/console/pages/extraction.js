// Extraction: the main content of a page or a file, and the parts that were not read.
import { call, may } from '../api.js';
import { Unread } from '../lists.js';
import { Bar, Choice, Copy, Facts, Field, Head, Pending, Select, Wrong, html, n } from '../parts.js';
import { withUpload } from '../upload.js';
import { useState } from '../vendor.js';

/** @import { Row } from '../lists.js' */
/** Browsers take seconds to lay out millions of characters. */
const SHOWN_MAX = 100_000;
const SAMPLE = `<title>Opening hours</title><nav><a href="/">Home</a> <a href="/shop">Shop</a></nav>
<article><p>The shop opens at nine and closes at five.</p><ul><li>Honey<li>Wax candles</ul></article>`;

export default function Extraction() {
  const [from, setFrom] = useState('url');
  const [{ found, problem, busy }, setOutcome] = useState({});
  /** @param {Row} event */
  const extract = async (event) => {
    event.preventDefault();
    const form = new FormData(event.target);
    setOutcome({ busy: true });
    try {
      const read = (/** @type {Row} */ input) => call('extract', { body: { ...input, format: form.get('format') } });
      const given = form.get(from);
      setOutcome({
        found: await (given instanceof File
          ? withUpload(given, (id) => read({ file_id: id }))
          : read({ [from]: given })),
      });
    } catch (error) {
      setOutcome({ problem: error });
    }
  };
  const sources = [
    ['url', 'URL'],
    ['html', 'HTML'],
    ...(may('jobs:write') && may('jobs:read') ? [['file', 'File']] : []),
  ];
  return html`<${Head} title="Extraction" text="The main content of a page or a file, without menus and banners. It is billed as one document.">
      <${Choice} label="Input" options=${sources} value=${from} pick=${setFrom} /><//>
    <form class="request" onSubmit=${extract}>${
      from === 'html'
        ? html`<label><span>HTML</span><textarea class="field id wrap" name="html" rows="4" required defaultValue=${SAMPLE}></textarea></label>`
        : html`<${Field} key=${from} label=${from === 'url' ? 'URL of a page' : 'File'} name=${from} type=${from} required />`
    }
      <${Select} label="Format" name="format" options=${[
        ['markdown', 'Markdown'],
        ['text', 'Text'],
      ]} />
      <button class="button main" disabled=${busy}>Extract</button></form>
    <div class="part">${busy && html`<${Pending} />`}${problem && html`<${Wrong} problem=${problem} />`}${found && html`<${Result} ...${found} />`}</div>`;
}

/** @param {Row} extraction */
const Result = ({ title, content, tokens, unread, source, ...more }) => html`<${Unread} parts=${unread} />
  <div class="extracted"><section><h2>${title ?? 'Content'}</h2>
    <div class="excerpt" tabindex="0" role="region" aria-label="Content" dir="auto">${content.slice(0, SHOWN_MAX) || 'No text was found.'}</div>
    <p><${Copy} text=${content} what="Content" /> ${content.length > SHOWN_MAX && 'Only its beginning is shown. The copy has all of it.'}</p></section>
  <section><h2>${n(tokens.extracted)} of ${n(tokens.original)} tokens</h2><${Bar} label="Tokens that are kept" parts=${[[1 - tokens.reduction, 'used']]} />
    <${Facts} rows=${[
      ['Confidence', more.confidence?.toFixed(2)],
      ['Author', more.byline],
      ['Published', more.published_at],
      ['Language', more.language],
      ['Links', n(more.links.length)],
      ['Read from', source.final_url],
      ['Type', source.content_type],
    ].filter(([, value]) => value)} /></section></div>`;
