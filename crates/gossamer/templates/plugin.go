// A plugin that stores files. Its sidecar joins the mesh, and gives it the registry.
package main

import (
	"encoding/json"
	"io"
	"log"
	"net"
	"net/http"
	"net/url"
	"os"
	"path"
	"strings"
)

// registry asks with the caller's rights, and copies the answer to where `to` says for its status.
func registry(caller *http.Request, method, target string, body io.Reader, to func(int) io.Writer) (int64, error) {
	asked, err := http.NewRequestWithContext(caller.Context(), method, caller.Header.Get("Gossamer-Registry")+target, body)
	if err != nil {
		return 0, err
	}
	answer, err := http.DefaultClient.Do(asked)
	if err != nil {
		return 0, err
	}
	defer answer.Body.Close()
	return io.Copy(to(answer.StatusCode), answer.Body)
}

func file(w http.ResponseWriter, r *http.Request) {
	repository, name := path.Dir(r.URL.Path)+"/files", path.Base(r.URL.Path)
	target := "/files" + repository + "?name=" + url.QueryEscape(name)
	if _, err := registry(r, r.Method, target, r.Body, func(status int) io.Writer { w.WriteHeader(status); return w }); err != nil {
		http.Error(w, "the registry did not answer", http.StatusBadGateway)
	}
}

// Unless the answer to an event is 2xx, it comes again, and later ones of its repository wait.
func event(w http.ResponseWriter, r *http.Request) {
	var event struct {
		Data struct {
			Action, Repository string
			Sequence           uint64
			Manifest           struct{ Layers []struct{ Digest string } }
		}
	}
	if err := json.NewDecoder(r.Body).Decode(&event); err != nil || !strings.HasSuffix(event.Data.Action, "-put") {
		return
	}
	for _, layer := range event.Data.Manifest.Layers {
		status, target := 0, "/v2/"+event.Data.Repository+"/blobs/"+layer.Digest
		size, err := registry(r, http.MethodGet, target, nil, func(its int) io.Writer { status = its; return io.Discard })
		if err != nil || (status != http.StatusOK && status != http.StatusNotFound) { // it may have been deleted since
			http.Error(w, "cannot read "+target, http.StatusServiceUnavailable)
			return
		}
		log.Printf("event %d: %s has %d bytes", event.Data.Sequence, layer.Digest, size)
	}
}

func main() {
	http.HandleFunc("/artifacts/", file)
	http.HandleFunc("POST /events", event)
	network, address := "unix", os.Getenv("SOCKET")
	if address == "" {
		network, address = "tcp", "127.0.0.1:"+os.Getenv("PORT")
	}
	listener, err := net.Listen(network, address)
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(http.Serve(listener, nil))
}
