echo '<body><script>document.write("answer " + 6 * 7)</script>' >page.html
prints 'answer 42' chromium --headless --no-sandbox --disable-gpu --disable-background-networking --host-resolver-rules='MAP * ~NOTFOUND' --dump-dom file:///tmp/page.html
