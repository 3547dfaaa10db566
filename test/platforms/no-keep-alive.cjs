// Wine 8 rejects the socket option for the TCP keep-alive delay, which would fail every outgoing HTTP connection.
process.binding('tcp_wrap').TCP.prototype.setKeepAlive = () => 0;
