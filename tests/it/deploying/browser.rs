//! Chromium, driven through WebDriver.

use base64::Engine as _;
use gossamer_tests::process::Process;
use gossamer_tests::site::Site;
use serde_json::{Value, json};

const HOST: &str = "host";

/// A session of WebDriver.
pub(super) struct Browser<'a> {
    pub(super) site: &'a Site,
    session: String,
    _driver: Process,
}

impl<'a> Browser<'a> {
    pub(super) fn start(site: &'a Site) -> Self {
        let _driver = site.start(
            HOST,
            "driver.log",
            "LANG=C.UTF-8 exec unshare --pid --fork --mount-proc --kill-child chromedriver --port=4444",
        );
        site.until(HOST, "curl -f 127.0.0.1:4444/status");
        let mut browser = Self { site, session: String::new(), _driver };
        let arguments = [
            "--headless",
            "--no-sandbox",
            "--disable-dev-shm-usage",
            "--disable-background-networking",
            "--disable-component-update",
            "--lang=en-GB",
        ];
        let wanted = json!({ "goog:chromeOptions": { "args": arguments }, "goog:loggingPrefs": { "browser": "SEVERE" }, "timeouts": { "implicit": 60_000 } });
        browser.session = format!(
            "/{}",
            browser.post("", &json!({ "capabilities": { "alwaysMatch": wanted } }))["sessionId"]
                .as_str()
                .unwrap()
        );
        browser.resize(1280, 800, "light");
        browser
    }

    #[track_caller]
    pub(super) fn post(&self, path: &str, body: &Value) -> Value {
        self.site.write("body.json", body.to_string());
        self.site.json(
            HOST,
            &format!(
                "curl -sS --fail-with-body --json @body.json 127.0.0.1:4444/session{}{path}",
                self.session
            ),
        )["value"]
            .take()
    }

    pub(super) fn script(&self, script: &str) -> Value {
        self.post("/execute/sync", &json!({ "script": script, "args": [] }))
    }

    pub(super) fn resize(&self, width: u32, height: u32, scheme: &str) {
        let metrics = json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
        for (command, parameters) in [
            ("setDeviceMetricsOverride", metrics),
            (
                "setEmulatedMedia",
                json!({ "features": [{ "name": "prefers-color-scheme", "value": scheme }] }),
            ),
        ] {
            self.post(
                "/goog/cdp/execute",
                &json!({ "cmd": format!("Emulation.{command}"), "params": parameters }),
            );
        }
    }

    /// Waits for the first element with a text that begins so.
    #[track_caller]
    pub(super) fn find(&self, tag: &str, text: &str) -> String {
        let found = self.post("/element", &json!({ "using": "xpath", "value": format!("//body[not(main[@aria-busy])]//{tag}[starts-with(normalize-space(), \"{text}\")]") }));
        found.as_object().unwrap().values().next().unwrap().as_str().unwrap().to_owned()
    }

    /// A page that renews itself can replace the element between the two calls that a click takes. Then nothing was clicked.
    #[track_caller]
    pub(super) fn click(&self, tag: &str, text: &str) {
        for _ in 0..10 {
            let element = format!("127.0.0.1:4444/session{}/element/{}", self.session, self.find(tag, text));
            let answer = self.site.json(HOST, &format!("curl -sS --json {{}} {element}/click"));
            if answer["value"]["error"] != "stale element reference" {
                return assert_eq!(answer["value"], Value::Null, "{tag} {text}");
            }
        }
        panic!("the page keeps replacing {tag} {text}");
    }

    #[track_caller]
    pub(super) fn confirm(&self, button: &str) {
        self.click("button", button);
        self.post("/alert/accept", &json!({}));
    }

    /// Types wherever the focus is. A tab and a line break are those keys.
    pub(super) fn press(&self, keys: &str) {
        let keys = keys.replace('\t', "\u{e004}").replace('\n', "\u{e007}");
        let strokes: Vec<_> = keys
            .chars()
            .flat_map(|key| ["keyDown", "keyUp"].map(|kind| json!({ "type": kind, "value": key })))
            .collect();
        self.post("/actions", &json!({ "actions": [{ "type": "key", "id": "keys", "actions": strokes }] }));
    }

    /// Gives each field with such a label its value, and presses the button. While a dialog is open, only that counts.
    #[track_caller]
    pub(super) fn submit(&self, fields: &[(&str, &str)], button: &str) {
        const REACHABLE: &str = "[ancestor::dialog or not(//dialog)]";
        for (label, value) in fields {
            let element = json!({ "element-6066-11e4-a52e-4f735466cecf": self.find(&format!("label{REACHABLE}"), label) });
            let script =
                "const [{ control }, value] = arguments; control.value = value; return control.value";
            assert_eq!(
                self.post("/execute/sync", &json!({ "script": script, "args": [element, value] })),
                *value
            );
        }
        self.click(&format!("button[not(@disabled)]{REACHABLE}"), button);
    }

    /// What axe finds in the page, if that is installed.
    fn violations(&self) -> Value {
        let Some(tools) = gossamer_tests::tool::find_node("axe-core") else { return json!([]) };
        if self.script("return !window.axe") == true {
            self.script(&std::fs::read_to_string(tools.join("node_modules/axe-core/axe.min.js")).unwrap());
        }
        self.script("return axe.run().then(all => all.violations.map(({ id, nodes }) => [id, nodes[0].html, nodes[0].failureSummary]))")
    }

    /// Like [`shows`](Self::shows), and checks that everybody can use the page.
    #[track_caller]
    pub(super) fn is_accessible(&self, name: &str, tag: &str, text: &str) -> String {
        let page = self.shows(name, tag, text);
        assert_eq!(self.violations(), json!([]), "{name}");
        page
    }

    /// Waits for an element, and checks the page in both widths. With SCREENSHOTS, keeps pictures in that directory.
    #[track_caller]
    pub(super) fn shows(&self, name: &str, tag: &str, text: &str) -> String {
        self.find(tag, text);
        for (width, scheme) in [(390, "dark"), (1280, "light")] {
            self.resize(width, 800, scheme);
            assert_eq!(self.script("return [...document.querySelectorAll('html, .scroll')].every(box => box.scrollWidth <= box.clientWidth) && !document.querySelector('main img')"), true, "{name}");
            if let Ok(directory) = std::env::var("SCREENSHOTS") {
                let picture = self
                    .site
                    .json(HOST, &format!("curl -f 127.0.0.1:4444/session{}/screenshot", self.session));
                let picture = base64::engine::general_purpose::STANDARD
                    .decode(picture["value"].as_str().unwrap())
                    .unwrap();
                std::fs::write(format!("{directory}/{name}-{scheme}.png"), picture).unwrap();
            }
        }
        self.script("return document.body.innerText").as_str().unwrap().to_owned()
    }
}
