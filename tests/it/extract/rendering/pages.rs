//! Pages that get their text from scripts. Each shows the response of `/text` if all goes well.

pub(super) const FETCHING: &str = "text().then(show)";
pub(super) const REACT: &str = "
    function Article() {
        const [words, setWords] = React.useState('Loading...');
        React.useEffect(() => { text().then(setWords) }, []);
        return React.createElement('p', null, words);
    }
    ReactDOM.createRoot(root).render(React.createElement(Article))";
/// It opens a dialog, has a request that is never answered, and gets its text late.
pub(super) const RESTLESS: &str =
    "alert('Welcome'); fetch('/never'); setTimeout(() => text().then(show), 900)";
pub(super) const ENDLESS: &str = "for (;;) {}";

/// It asks for listeners and a file of the test, and for a path that robots.txt disallows.
pub(super) fn prying(tcp: &str, udp: &str, file: &str) -> String {
    format!(
        "new WebSocket('ws://{tcp}/');
        const relay = {{urls: 'turn:{tcp}?transport=tcp', username: 'a', credential: 'b'}};
        const peer = new RTCPeerConnection({{iceServers: [{{urls: 'stun:{udp}'}}, relay]}});
        peer.createDataChannel('data');
        peer.setLocalDescription();
        const script = document.createElement('script');
        script.src = 'file://{file}';
        document.head.append(script);
        const urls = ['/text', 'http://{tcp}/', '/to?http://{tcp}/', '/secret', script.src];
        Promise.all(urls.map(url => text(url).catch(() => ''))).then(all => show(all.join('')))"
    )
}

pub(super) fn with_script(script: &str) -> String {
    format!(
        "<!doctype html><title>Bees</title><div id=root>Loading...</div>
        <script src=/react.js></script><script>
        const text = (url = '/text') => fetch(url).then(response => response.text());
        const show = words => root.innerHTML = '<p>' + words + (window.leak ?? '');
        {script}</script>"
    )
}
