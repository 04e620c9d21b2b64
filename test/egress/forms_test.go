package egress_test

import (
	"crypto/rand"
	"encoding/base64"
)

func checkForms(w world) {
	secret := rand.Text()
	w.setSecret("form", secret)
	basic := base64.StdEncoding.EncodeToString([]byte("dev:" + secret))
	s := w.create(template, "--allow-out", api+":443,"+neighbor+":8443",
		"--inject", api+":Authorization=Basic dev:${secrets.form}", "--inject", api+"/maps?key=${secrets.form}")
	s.sends("Basic " + basic)
	s.want(digest(""), "curl -sS https://"+neighbor+":8443")
	s.want(handshakeFailed, "curl -sS https://"+neighbor)
	s.want(refused, "curl -sS http://"+neighbor+":8080")
	s.logged("allowed tcp " + neighbor + ":8443")

	s.do("update", "--add-allow-out", s.logged("blocked tcp "+neighbor+":8080 "+neighbor+":8080").AllowOut)
	s.do("pause")
	s.do("resume")
	s.want(digest(""), "curl -sS http://"+neighbor+":8080")
	s.want(digest("Basic "+basic+secret), callAPI+"/maps?key=dummy")
	if found := w.search(secret + "\n" + basic); found != "" {
		w.t.Errorf("the secret is in %s", found)
	}
}
