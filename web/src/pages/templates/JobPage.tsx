import { useParams } from 'wouter';
import { JobView } from './job/JobView';

export default function JobPage() {
  const { id } = useParams<{ id: string }>();
  return <JobView key={id} id={id} />;
}
