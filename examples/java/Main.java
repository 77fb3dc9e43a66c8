import java.util.List;

/** A producer and a worker on Weir's gRPC API. Both go on when a node dies or freezes. */
final class Main {
  static final String STREAM = "example:java:mails";
  static final String GROUP = "senders";

  public static void main(String[] args) throws InterruptedException {
    if (args.length > 1 && args[0].equals("produce")) {
      Producer.produce(new Nodes(), List.of(args).subList(1, args.length));
    } else if (args.length == 1 && args[0].equals("work")) {
      Worker.work(new Nodes());
    } else {
      System.err.println("usage: queue produce NAME... | queue work");
      System.exit(1);
    }
  }
}
