// A plugin that prints the events it subscribes to. Its sidecar joins the mesh, and posts each event to it.
package main

import (
	"cmp"
	"encoding/json"
	"log"
	"net"
	"net/http"
	"os"
)

// change is the data of an event. A field that does not apply is empty.
type change struct {
	Action, Kind, User string
	RepositoryName     string `json:"repository_name"`
	File, Tag, Digest  string
}

// handle is called in order for each repository, and perhaps twice for one event.
func handle(event change) error {
	user := cmp.Or(event.User, "a plugin")
	name := cmp.Or(event.File, event.Tag, event.Digest, "everything")
	log.Printf("%s in %s by %s: %s (%s)", event.Action, event.RepositoryName, user, name, event.Kind)
	return nil
}

// Unless the answer is 2xx, the event comes again, and later ones of its repository wait.
func receive(w http.ResponseWriter, r *http.Request) {
	var body struct{ Data change }
	err := json.NewDecoder(r.Body).Decode(&body)
	if err == nil {
		err = handle(body.Data)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

func main() {
	http.HandleFunc("POST /events", receive)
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
