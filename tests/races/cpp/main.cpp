// A store of append-only topics. Writers reserve space in a shared log buffer and fill it in
// parallel, and a flusher thread commits the buffer in groups. An LSN is an offset in the log file.
//
// Usage: races-cpp IP PORT, in the data directory.

#include <arpa/inet.h>
#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <condition_variable>
#include <csignal>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <map>
#include <mutex>
#include <set>
#include <sstream>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

namespace {

constexpr size_t kBufferSize = 1 << 20;
constexpr size_t kMaxRequest = 1 << 14;
constexpr size_t kHeaderSize = 9;

void Check(bool ok, const char* what) {
  if (!ok) {
    std::perror(what);
    std::_Exit(1);
  }
}

bool WriteAll(int fd, std::string_view data) {
  while (!data.empty()) {
    ssize_t count = write(fd, data.data(), data.size());
    if (count < 0 && errno != EINTR) return false;
    if (count > 0) data.remove_prefix(count);
  }
  return true;
}

ssize_t ReadMore(int fd, std::string& data) {
  char chunk[4096];
  ssize_t count;
  do {
    count = read(fd, chunk, sizeof chunk);
  } while (count < 0 && errno == EINTR);
  if (count > 0) data.append(chunk, count);
  return count;
}

uint32_t Crc32(std::string_view data) {
  uint32_t crc = ~0u;
  for (unsigned char byte : data) {
    crc ^= byte;
    for (int bit = 0; bit < 8; ++bit) crc = (crc >> 1) ^ (crc & 1 ? 0xedb88320 : 0);
  }
  return ~crc;
}

std::string Frame(const std::string& payload) {
  char header[kHeaderSize + 1];
  std::snprintf(header, sizeof header, "%08x ", Crc32(payload));
  return header + payload;
}

class Store {
 public:
  // Replays the log, and truncates it at the first invalid record.
  explicit Store(bool bug) : bug_(bug), fd_(open("topics.wal", O_RDWR | O_CREAT | O_APPEND, 0644)) {
    Check(fd_ >= 0, "open log");
    std::string data;
    while (ssize_t count = ReadMore(fd_, data)) Check(count > 0, "read log");
    for (size_t end; (end = data.find('\n', durable_ + kHeaderSize)) != std::string::npos;) {
      std::string record = data.substr(durable_, end + 1 - durable_);
      std::string payload = record.substr(kHeaderSize);
      if (Frame(payload) != record) break;
      payload.pop_back();
      size_t space = payload.find(' ');
      durable_ = end + 1;
      topics_[payload.substr(0, space)].push_back({durable_, payload.substr(space + 1)});
    }
    reserved_ = filled_ = durable_;
    Check(ftruncate(fd_, durable_) == 0 && fsync(fd_) == 0, "truncate log");
    int dir = open(".", O_RDONLY);
    Check(dir >= 0 && fsync(dir) == 0, "sync directory");
    close(dir);
  }

  void Append(const std::string& topic, const std::string& value) {
    const std::string payload = topic + ' ' + value + '\n';
    const size_t size = kHeaderSize + payload.size();

    std::unique_lock lock(mutex_);
    flushed_.wait(lock, [&] { return reserved_ + size - durable_ <= kBufferSize; });
    const uint64_t start = reserved_;
    const uint64_t end = reserved_ += size;
    copying_.insert(start);
    topics_[topic].push_back({end, value});
    lock.unlock();

    CopyIn(start, Frame(payload));

    lock.lock();
    copying_.erase(start);
    if (bug_) {
      filled_ = std::max(filled_, end);
    } else {
      filled_ = copying_.empty() ? reserved_ : *copying_.begin();
    }
    flushable_.notify_one();
    flushed_.wait(lock, [&] { return durable_ >= end; });
  }

  // Returns the durable entries of a topic as a JSON array.
  std::string Read(const std::string& topic) {
    std::lock_guard lock(mutex_);
    std::string values;
    for (const Entry& entry : topics_[topic]) {
      if (entry.end > durable_) break;
      if (!values.empty()) values += ',';
      values += entry.value;
    }
    return '[' + values + ']';
  }

  void FlushLoop() {
    std::unique_lock lock(mutex_);
    for (;;) {
      flushable_.wait(lock, [&] { return filled_ > durable_; });
      const size_t offset = durable_ % kBufferSize;
      const size_t size = std::min<size_t>(filled_ - durable_, kBufferSize - offset);
      lock.unlock();
      Check(WriteAll(fd_, {&buffer_[offset], size}) && fdatasync(fd_) == 0, "write log");
      lock.lock();
      durable_ += size;
      flushed_.notify_all();
    }
  }

 private:
  struct Entry {
    uint64_t end;
    std::string value;
  };

  void CopyIn(uint64_t lsn, std::string_view record) {
    const size_t offset = lsn % kBufferSize;
    const size_t copied = record.copy(&buffer_[offset], kBufferSize - offset);
    record.copy(buffer_.data(), record.size() - copied, copied);
  }

  const bool bug_;
  const int fd_;
  std::array<char, kBufferSize> buffer_{};

  std::mutex mutex_;  // Guards the members below.
  std::condition_variable flushable_, flushed_;
  uint64_t durable_ = 0, filled_ = 0, reserved_ = 0;  // LSNs, in ascending order.
  std::set<uint64_t> copying_;                        // Start LSNs of unfilled reservations.
  std::map<std::string, std::vector<Entry>> topics_;
};

std::string Response(const std::string& status, const std::string& body = "") {
  return "HTTP/1.1 " + status + "\r\nContent-Length: " + std::to_string(body.size()) + "\r\n\r\n" +
         body;
}

std::string Route(Store& store, const std::string& head) {
  std::string method, path;
  std::istringstream(head) >> method >> path;
  if (method == "GET") return Response("200 OK", store.Read(path));
  size_t slash = path.rfind('/');
  if (method != "POST" || slash == std::string::npos) return Response("400 Bad Request");
  store.Append(path.substr(0, slash), path.substr(slash + 1));
  return Response("200 OK");
}

// Serves HTTP requests, which have no bodies.
void Serve(Store& store, int fd) {
  std::string input;
  while (input.size() <= kMaxRequest) {
    if (size_t end = input.find("\r\n\r\n"); end != std::string::npos) {
      if (!WriteAll(fd, Route(store, input.substr(0, end)))) break;
      input.erase(0, end + 4);
    } else if (ReadMore(fd, input) <= 0) {
      break;
    }
  }
  close(fd);
}

}  // namespace

int main(int argc, char** argv) {
  sockaddr_in address{};
  if (argc != 3 || inet_pton(AF_INET, argv[1], &address.sin_addr) != 1) {
    std::fputs("usage: races-cpp IP PORT\n", stderr);
    return 2;
  }
  address.sin_family = AF_INET;
  address.sin_port = htons(std::atoi(argv[2]));
  std::signal(SIGPIPE, SIG_IGN);

  const char* bug = std::getenv("BUG");
  static Store store(bug && std::string_view(bug) == "cpp-1");
  std::thread(&Store::FlushLoop, &store).detach();

  const int listener = socket(AF_INET, SOCK_STREAM, 0);
  const int on = 1;
  Check(setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0, "socket");
  Check(bind(listener, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0, "bind");
  Check(listen(listener, SOMAXCONN) == 0, "listen");
  for (;;) {
    int fd = accept(listener, nullptr, nullptr);
    if (fd >= 0) std::thread(Serve, std::ref(store), fd).detach();
  }
}
