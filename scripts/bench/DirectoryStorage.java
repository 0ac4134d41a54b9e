import java.io.ByteArrayInputStream;
import java.io.FileInputStream;
import java.io.FileNotFoundException;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;
import org.apache.kafka.server.log.remote.storage.LogSegmentData;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata.CustomMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteResourceNotFoundException;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteStorageManager;

/**
 * Kafka's tiered storage in a directory, for scripts/bench/tiers.sh. Each segment has a directory with
 * its log and its indexes. The broker setting rsm.config.dir is the directory of all segments.
 */
public final class DirectoryStorage implements RemoteStorageManager {
    private static final String LOG = "LOG";

    private Path directory;

    @Override
    public void configure(Map<String, ?> configs) {
        directory = Path.of((String) configs.get("dir"));
    }

    @Override
    public Optional<CustomMetadata> copyLogSegmentData(RemoteLogSegmentMetadata metadata, LogSegmentData data)
            throws RemoteStorageException {
        ByteBuffer epochs = data.leaderEpochIndex().duplicate();
        byte[] epochBytes = new byte[epochs.remaining()];
        epochs.get(epochBytes);
        try {
            Files.createDirectories(segment(metadata));
            store(metadata, IndexType.OFFSET.name(), Files.newInputStream(data.offsetIndex()));
            store(metadata, IndexType.TIMESTAMP.name(), Files.newInputStream(data.timeIndex()));
            store(metadata, IndexType.PRODUCER_SNAPSHOT.name(), Files.newInputStream(data.producerSnapshotIndex()));
            store(metadata, IndexType.LEADER_EPOCH.name(), new ByteArrayInputStream(epochBytes));
            if (data.transactionIndex().isPresent()) {
                store(metadata, IndexType.TRANSACTION.name(), Files.newInputStream(data.transactionIndex().get()));
            }
            store(metadata, LOG, Files.newInputStream(data.logSegment()));
        } catch (IOException error) {
            throw new RemoteStorageException(error);
        }
        return Optional.empty();
    }

    @Override
    public InputStream fetchLogSegment(RemoteLogSegmentMetadata metadata, int start) throws RemoteStorageException {
        return open(metadata, LOG, start);
    }

    @Override
    public InputStream fetchLogSegment(RemoteLogSegmentMetadata metadata, int start, int end)
            throws RemoteStorageException {
        try (InputStream file = open(metadata, LOG, start)) {
            return new ByteArrayInputStream(file.readNBytes(end - start + 1));
        } catch (IOException error) {
            throw new RemoteStorageException(error);
        }
    }

    @Override
    public InputStream fetchIndex(RemoteLogSegmentMetadata metadata, IndexType type) throws RemoteStorageException {
        return open(metadata, type.name(), 0);
    }

    @Override
    public void deleteLogSegmentData(RemoteLogSegmentMetadata metadata) throws RemoteStorageException {
        try {
            Files.deleteIfExists(segment(metadata).resolve(LOG));
            for (IndexType type : IndexType.values()) {
                Files.deleteIfExists(segment(metadata).resolve(type.name()));
            }
            Files.deleteIfExists(segment(metadata));
        } catch (IOException error) {
            throw new RemoteStorageException(error);
        }
    }

    @Override
    public void close() {
    }

    private Path segment(RemoteLogSegmentMetadata metadata) {
        return directory.resolve(metadata.remoteLogSegmentId().id().toString());
    }

    /** Writes a file durably, as DistributedMQ does. */
    private void store(RemoteLogSegmentMetadata metadata, String name, InputStream content) throws IOException {
        try (content; FileOutputStream file = new FileOutputStream(segment(metadata).resolve(name).toFile())) {
            content.transferTo(file);
            file.getFD().sync();
        }
    }

    private InputStream open(RemoteLogSegmentMetadata metadata, String name, long start)
            throws RemoteStorageException {
        try {
            FileInputStream file = new FileInputStream(segment(metadata).resolve(name).toFile());
            file.getChannel().position(start);
            return file;
        } catch (FileNotFoundException error) {
            throw new RemoteResourceNotFoundException(error);
        } catch (IOException error) {
            throw new RemoteStorageException(error);
        }
    }
}
