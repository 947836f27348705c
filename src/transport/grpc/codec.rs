//! The codec between tonic and prost. It decodes within the memory limit of `transport::shape`.

use std::marker::PhantomData;

use bytes::Buf;
use tonic::Status;
use tonic::codec::{BufferSettings, DecodeBuf, Decoder, EncodeBuf, Encoder};

use super::status::refuse;
use crate::transport::shape::{Shaped, decode};

/// Bytes that are encoded before they are handed to the connection.
const YIELD_THRESHOLD: usize = 64 << 10;
const BUFFER_SIZE: usize = 16 << 10;

/// The codec of the generated client and server.
#[derive(Debug, Default)]
pub(crate) struct Codec<T, U>(PhantomData<(T, U)>);

impl<T: Shaped + 'static, U: Shaped + 'static> tonic::codec::Codec for Codec<T, U> {
    type Encode = T;
    type Decode = U;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self::default()
    }

    fn decoder(&mut self) -> Self {
        Self::default()
    }
}

impl<T: Shaped, U> Encoder for Codec<T, U> {
    type Item = T;
    type Error = Status;

    fn encode(&mut self, item: T, buf: &mut EncodeBuf<'_>) -> Result<(), Status> {
        // One allocation instead of a growing buffer: appends are large.
        buf.reserve(item.encoded_len());
        item.encode_raw(buf);
        Ok(())
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFER_SIZE, YIELD_THRESHOLD)
    }
}

impl<T, U: Shaped> Decoder for Codec<T, U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, buf: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        // `copy_to_bytes` does not copy here. Decoding from `DecodeBuf` itself would compile every
        // decoder a second time.
        let bytes = buf.copy_to_bytes(buf.remaining());
        decode(bytes).map(Some).map_err(refuse)
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFER_SIZE, YIELD_THRESHOLD)
    }
}
