module holdfast.example/tests/load

go 1.27

require holdfast.example/proto/go v0.0.0

require (
	github.com/philhofer/fwd v1.2.1 // indirect
	github.com/tinylib/msgp v1.6.5 // indirect
)

replace holdfast.example/proto/go => ../../../../proto/go
