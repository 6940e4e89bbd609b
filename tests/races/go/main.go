// Command races-go is an in-memory store of registers and sets, with a
// group-committed WAL, periodic snapshots and a response cache.
//
// Usage: races-go ADDRESS, in the data directory.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"
)

const (
	snapshotInterval = 500 * time.Millisecond
	segmentRecords   = 64
)

var bug = os.Getenv("BUG")

type command struct {
	Index                uint64
	Op, Key, From, Value string
	done                 chan bool
}

type item struct {
	Revision uint64
	Value    json.RawMessage   `json:",omitempty"`
	Members  []json.RawMessage `json:",omitempty"`
}

type snapshot struct {
	Index uint64
	Items json.RawMessage
}

type store struct {
	proposals chan command

	mu      sync.RWMutex
	applied uint64
	items   map[string]item
	cache   map[string][]byte
}

// check exits on an error: after a failed write, only recovery knows what is on disk.
func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func syncPath(path string) {
	file := must(os.Open(path))
	check(file.Sync())
	check(file.Close())
}

func segmentName(first uint64) string { return fmt.Sprintf("%016x.wal", first) }

func checksum(data []byte) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE(data)) }

func (s *store) restore() {
	syncPath(".")
	if data, err := os.ReadFile("snapshot"); !errors.Is(err, fs.ErrNotExist) {
		check(err)
		var snap snapshot
		check(json.Unmarshal(data, &snap))
		check(json.Unmarshal(snap.Items, &s.items))
		s.applied = snap.Index
	}
	for _, name := range must(filepath.Glob("*.wal")) {
		syncPath(name) // A killed process may have left unsynced records.
		for _, line := range bytes.Split(must(os.ReadFile(name)), []byte("\n")) {
			sum, payload, ok := bytes.Cut(line, []byte(" "))
			if !ok || string(sum) != checksum(payload) {
				break
			}
			var c command
			check(json.Unmarshal(payload, &c))
			if c.Index > s.applied {
				s.apply(c)
			}
		}
	}
}

// apply executes a durable command, and reports whether its precondition held.
func (s *store) apply(c command) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.applied = c.Index
	it := s.items[c.Key]
	switch {
	case c.Op == "add":
		it.Members = append(it.Members, json.RawMessage(c.Value))
	case c.Op == "write", c.From == string(it.Value), c.From == "null" && it.Value == nil:
		it.Value = json.RawMessage(c.Value)
	default:
		return false
	}
	it.Revision = c.Index
	s.items[c.Key] = it
	delete(s.cache, c.Key)
	return true
}

func (s *store) commitLoop(next uint64) {
	for {
		segment := must(os.Create(segmentName(next)))
		syncPath(".")
		for limit := next + segmentRecords; next < limit; {
			batch := []command{<-s.proposals}
			for len(s.proposals) > 0 {
				batch = append(batch, <-s.proposals)
			}
			var records []byte
			for i := range batch {
				batch[i].Index = next
				next++
				payload := must(json.Marshal(batch[i]))
				records = fmt.Appendf(records, "%s %s\n", checksum(payload), payload)
			}
			must(segment.Write(records))
			check(segment.Sync())
			for _, c := range batch {
				c.done <- s.apply(c)
			}
		}
		check(segment.Close())
	}
}

func (s *store) appliedIndex() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.applied
}

func (s *store) capture() snapshot {
	s.mu.RLock()
	items, index := maps.Clone(s.items), s.applied
	s.mu.RUnlock()
	encoded := must(json.Marshal(items))
	if bug == "go-1" {
		index = s.appliedIndex()
	}
	return snapshot{Index: index, Items: encoded}
}

func (s *store) snapshotLoop() {
	var saved uint64
	for {
		time.Sleep(snapshotInterval)
		if s.appliedIndex() == saved {
			continue
		}
		snap := s.capture()
		check(os.WriteFile("snapshot.tmp", must(json.Marshal(snap)), 0o644))
		syncPath("snapshot.tmp")
		check(os.Rename("snapshot.tmp", "snapshot"))
		syncPath(".")
		saved = snap.Index
		names := must(filepath.Glob("*.wal"))
		for i := 1; i < len(names) && names[i] <= segmentName(saved+1); i++ {
			check(os.Remove(names[i-1]))
		}
	}
}

func (it item) render() []byte {
	if it.Members != nil {
		return must(json.Marshal(it.Members))
	}
	return must(json.Marshal(it.Value))
}

// read returns the key's value as JSON, or nil if the key is absent.
func (s *store) read(key string) []byte {
	s.mu.RLock()
	body, cached := s.cache[key]
	it, exists := s.items[key]
	s.mu.RUnlock()
	if cached || !exists {
		return body
	}
	body = it.render()
	s.mu.Lock()
	defer s.mu.Unlock()
	if bug == "go-2" || s.items[key].Revision == it.Revision {
		s.cache[key] = body
	}
	return body
}

func (s *store) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	c := command{Op: filepath.Base(r.URL.Path), Key: query.Get("key"), From: query.Get("from"), Value: query.Get("value")}
	switch {
	case c.Op == "read":
		if body := s.read(c.Key); body != nil {
			w.Write(body)
		} else {
			w.WriteHeader(http.StatusNotFound)
		}
	case (c.Op == "write" || c.Op == "cas" || c.Op == "add") && json.Valid([]byte(c.Value)):
		c.done = make(chan bool, 1)
		s.proposals <- c
		if !<-c.done {
			w.WriteHeader(http.StatusConflict)
		}
	default:
		w.WriteHeader(http.StatusBadRequest)
	}
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: races-go ADDRESS")
	}
	s := &store{proposals: make(chan command, 128), items: map[string]item{}, cache: map[string][]byte{}}
	s.restore()
	go s.commitLoop(s.applied + 1)
	go s.snapshotLoop()
	log.Fatal(http.ListenAndServe(os.Args[1], s))
}
