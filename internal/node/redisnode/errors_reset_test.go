package redisnode

import (
	"net"
	"testing"
)

// Each system has its own error codes, so the reset must be real.
func TestIsClosedByPeer_RecognizesReset(t *testing.T) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	client, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	server, err := listener.AcceptTCP()
	if err != nil {
		t.Fatal(err)
	}
	_ = server.SetLinger(0)
	server.Close()

	buffer := make([]byte, 1)
	if _, err := client.Read(buffer); !isClosedByPeer(err) {
		t.Errorf("read: %v", err)
	}
	if _, err := client.Write(buffer); !isClosedByPeer(err) {
		t.Errorf("write: %v", err)
	}
	client.Close()
	if _, err := client.Read(buffer); isClosedByPeer(err) {
		t.Errorf("read after the client's own Close: %v", err)
	}
}
