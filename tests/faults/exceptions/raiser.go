// Usage: raiser uncaught|handled PLACE...
// Panics in each place, and then prints `standing by`.
package main

import (
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"runtime/debug"
	"sync"
	"time"
)

func fail(place string) {
	if os.Args[1] == "handled" {
		defer func() { log.Printf("handled: %v\n%s", recover(), debug.Stack()) }()
	}
	panic("broken " + place)
}

func runChild(place string) {
	child := exec.Command(os.Args[0], os.Args[1], place)
	child.Stderr = os.Stderr
	_ = child.Run()
}

func main() {
	for _, place := range os.Args[2:] {
		switch place {
		case "main":
			fail(place)
		case "thread":
			done := make(chan bool)
			go func() { fail(place); close(done) }()
			<-done
		case "task":
			var tasks sync.WaitGroup
			tasks.Go(func() { fail(place) })
			tasks.Wait()
		case "handler":
			server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { fail(place) }))
			_, _ = http.Get(server.URL)
		case "child":
			runChild("in-child")
		case "in-child":
			fail("child")
			return
		case "unlock":
			runChild("in-unlock")
		case "in-unlock":
			if os.Args[1] == "uncaught" {
				new(sync.Mutex).Unlock()
			}
			fmt.Fprintln(os.Stderr, "fatal error: no such job")
			os.Exit(2)
		}
	}
	fmt.Println("standing by")
	time.Sleep(time.Hour)
}
