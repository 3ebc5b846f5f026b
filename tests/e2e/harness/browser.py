"""Debian's Chromium without a window. It resolves no name, so it reaches loopback alone."""

import shutil

from selenium import webdriver
from selenium.common.exceptions import StaleElementReferenceException
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.by import By
from selenium.webdriver.support.ui import WebDriverWait

PATIENCE_SECONDS = 60


class Browser:
    """One tab on a console."""

    def __init__(self, width=1280, height=900):
        options = webdriver.ChromeOptions()
        options.binary_location = shutil.which("chromium")
        for flag in ("--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage",
                     "--disable-background-networking", "--disable-component-update",
                     "--no-proxy-server", "--hide-scrollbars",
                     "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"):
            options.add_argument(flag)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        self.driver = webdriver.Chrome(service=Service(shutil.which("chromedriver")),
                                       options=options)
        self.url = None
        self.resize(width, height)

    def close(self):
        self.driver.quit()

    def resize(self, width, height):
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {
            "width": width, "height": height, "deviceScaleFactor": 1, "mobile": False})

    def open(self, url, view=""):
        """Loads the page anew, as from a bookmark."""
        self.url = url
        self.driver.get("about:blank")
        self.driver.get(f"{url}#/{view}")

    def go(self, view):
        self.driver.get(f"{self.url}#/{view}")

    def until(self, what, condition):
        wait = WebDriverWait(self.driver, PATIENCE_SECONDS, poll_frequency=0.1,
                             ignored_exceptions=[StaleElementReferenceException])
        try:
            return wait.until(lambda _: condition())
        except Exception as error:
            raise AssertionError(f"no {what} in:\n{self.text()[:3000]}\n{self.errors()}") from error

    def text(self):
        return self.driver.execute_script("return document.body.innerText")

    def sees(self, *texts):
        """Waits until the page shows all of them."""
        def shown():
            page = self.text()
            return all(text in page for text in texts)
        self.until(texts, shown)

    def all(self, selector):
        return self.driver.find_elements(By.CSS_SELECTOR, selector)

    def texts(self, selector):
        """Reads them in one step, so the page cannot redraw in between."""
        return self.driver.execute_script(
            "return [...document.querySelectorAll(arguments[0])].map((each) => each.innerText)",
            selector)

    def one(self, selector):
        return self.until(selector, lambda: self.all(selector))[0]

    def click(self, text, within="body"):
        """The first link or button with this text."""
        def clicked():
            found = self.driver.execute_script(
                "return [...document.querySelectorAll(arguments[0])]"
                ".find((each) => each.textContent === arguments[1])",
                f"{within} a:not([tabindex='-1']), {within} button", text)
            return found is not None and found.click() is None
        self.until(f"link or button {text!r}", clicked)

    def type(self, selector, text):
        field = self.one(selector)
        field.clear()
        field.send_keys(text)

    def answer_overview(self, answer):
        """Until the page is loaded anew, it gets this overview, or none ever; ten times as fast."""
        self.driver.execute_script("""
            const real = window.real ||= {fetch: fetch.bind(window), wait: setTimeout.bind(window)};
            const body = arguments[0] && JSON.stringify(arguments[0]);
            window.setTimeout = (act, ms) => real.wait(act, ms / 10);
            window.fetch = (url, options) => !url.endsWith('/overview') ? real.fetch(url, options) :
              new Promise((resolve) => body && resolve(new Response(body)));""", answer)

    def errors(self):
        """What the browser has logged since the last call, but for information."""
        return [entry["message"] for entry in self.driver.get_log("browser")
                if entry["level"] in ("SEVERE", "WARNING")]
