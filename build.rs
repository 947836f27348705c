//! Generates the wire messages and the gRPC services from the files in `proto`, without protoc.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto/raft.proto");
    let descriptors = protox::compile(["proto/raft.proto"], ["proto"])?;
    tonic_prost_build::configure()
        .bytes(".")
        // Rare and large: every other request would be as large.
        .boxed(".raftline.v1.Request.kind.found")
        .boxed(".raftline.v1.Request.restore")
        .codec_path("crate::transport::grpc::codec::Codec")
        .compile_fds(descriptors)?;
    if std::env::var_os("CARGO_FEATURE_CLIENT").is_some() {
        println!("cargo:rerun-if-changed=proto/client.proto");
        let descriptors = protox::compile(["proto/client.proto"], ["proto"])?;
        tonic_prost_build::configure()
            .bytes(".")
            .build_transport(false)
            .compile_fds(descriptors)?;
    }
    Ok(())
}
