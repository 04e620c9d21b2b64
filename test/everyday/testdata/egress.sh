url=$1
cd "$(mktemp -d)"
export HOME=$PWD # no cache of an earlier round

prints '^hello 2$' curl -fsS -w ' %{http_version}' "$url/text"
prints '^hello$' curl -fsS --http1.1 "$url/text"
git clone -q "$url/git/app"
prints '^hello$' cat app/file

prints '^hello$' python3 -c "from urllib.request import urlopen; print(urlopen('$url/text').read().decode())"
PYTHONPATH=/opt python3 -m pip install -q --disable-pip-version-check --index-url "$url/simple" --target site demo
prints '^hello$' python3 site/demo.py

prints '^hello$' node -e "fetch('$url/text').then(r => r.text()).then(console.log)"
node /opt/npm/bin/npm-cli.js install --no-audit --no-update-notifier --prefix . --registry "$url" @test/demo
prints '^hello$' node node_modules/@test/demo

chmod +x /opt/load
/opt/load requests "$url/text" 1 0s

cat >Get.java <<'EOF'
import java.net.URI;
import java.net.http.*;

class Get {
	public static void main(String[] args) throws Exception {
		var response = HttpClient.newHttpClient().send(HttpRequest.newBuilder(URI.create(args[0])).build(), HttpResponse.BodyHandlers.ofString());
		System.out.println(response.body() + " " + response.version());
	}
}
EOF
prints 'hello HTTP_2$' java Get.java "$url/text"

prints '^hello$' curl -fsS --retry 8 --retry-connrefused 127.0.0.1:8000
