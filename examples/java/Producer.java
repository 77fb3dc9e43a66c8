import java.util.List;
import java.util.UUID;
import weir.v1.AppendRequest;
import weir.v1.TextField;

/** Appends one job for each name. */
final class Producer {
  static void produce(Nodes nodes, List<String> names) throws InterruptedException {
    for (String name : names) {
      AppendRequest request = AppendRequest.newBuilder()
          .setStreamText(Main.STREAM)
          .addFieldsText(TextField.newBuilder().setName("to").setValue(name))
          // With these two, a repeated request appends nothing.
          .setProducer("example")
          .setRequestId(UUID.randomUUID().toString())
          .build();
      nodes.streams(3, streams -> streams.append(request));
      System.out.println("queued " + name);
    }
  }
}
