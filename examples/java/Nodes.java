import io.grpc.Channel;
import io.grpc.ManagedChannelBuilder;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;
import weir.v1.GroupsGrpc;
import weir.v1.StreamsGrpc;

/** Sends all calls to one node, until that fails. It is for one thread. */
final class Nodes {
  private static final String DEV_NODES = "127.0.0.1:6381,127.0.0.1:6391,127.0.0.1:6401";

  private final List<Channel> channels = new ArrayList<>();
  private int current;
  private boolean hasAnswer;

  Nodes() {
    for (String address : System.getenv().getOrDefault("WEIR_NODE", DEV_NODES).split(",")) {
      channels.add(ManagedChannelBuilder.forTarget("dns:///" + address).usePlaintext().build());
    }
  }

  <T> T streams(int seconds, Function<StreamsGrpc.StreamsBlockingStub, T> attempt)
      throws InterruptedException {
    return call(node -> attempt.apply(
        StreamsGrpc.newBlockingStub(node).withDeadlineAfter(seconds, TimeUnit.SECONDS)));
  }

  <T> T groups(int seconds, Function<GroupsGrpc.GroupsBlockingStub, T> attempt)
      throws InterruptedException {
    return call(node -> attempt.apply(
        GroupsGrpc.newBlockingStub(node).withDeadlineAfter(seconds, TimeUnit.SECONDS)));
  }

  /**
   * Repeats a request until a node has answered it, so the request must be safe to repeat. The
   * deadline of each attempt is what notices a frozen node.
   */
  private <T> T call(Function<Channel, T> attempt) throws InterruptedException {
    while (true) {
      try {
        T response = attempt.apply(channels.get(current));
        hasAnswer = true;
        return response;
      } catch (StatusRuntimeException error) {
        if (!isTemporary(error.getStatus().getCode())) {
          throw error;
        }
        System.err.println("trying again: " + error.getMessage());
        current = (current + 1) % channels.size();
        Thread.sleep(200);
      }
    }
  }

  private boolean isTemporary(Status.Code code) {
    switch (code) {
      case UNAVAILABLE:
      case DEADLINE_EXCEEDED:
      case RESOURCE_EXHAUSTED:
        return true;
      case CANCELLED:
      case INTERNAL:
      case UNKNOWN:
        // A connection has broken.
        return true;
      case UNIMPLEMENTED:
        // A proxy may answer 404 while it restarts.
        return hasAnswer;
      default:
        return false;
    }
  }
}
